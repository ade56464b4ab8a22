package torture

import "errors"

var (
	// ErrFault means that a name is not that of a fault.
	ErrFault = errors.New("no such fault")
	// ErrOptions means that the options are invalid or conflict.
	ErrOptions = errors.New("invalid options")
	// ErrCluster means that the nodes could not be run, so nothing was checked. Their logs have the
	// details.
	ErrCluster = errors.New("the cluster did not start: see the logs of the nodes")
)
