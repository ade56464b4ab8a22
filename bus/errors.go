package bus

import "errors"

// Errors from opening a bus.
var (
	// ErrConfig means that a field of the configuration is invalid. The message names it.
	ErrConfig = errors.New("invalid bus configuration")
	// ErrAddrInUse means that another process is listening on the node's address.
	ErrAddrInUse = errors.New("address already in use")
	// ErrListen means that the node cannot listen on its address, for a reason other than
	// [ErrAddrInUse].
	ErrListen = errors.New("cannot listen")
	// ErrUnreachable means that nothing answered at an address.
	ErrUnreachable = errors.New("unreachable")
	// ErrRefused means that an external NATS rejects the node's login, or denies it permission to
	// publish or subscribe.
	ErrRefused = errors.New("refused")
)

// Errors from joining a cluster.
var (
	// ErrNotJoined means that no route to another node came up in time. The message lists each
	// address and its response.
	ErrNotJoined = errors.New("no other node answered")
	// ErrClusterName means that a node was refused because it belongs to another cluster.
	ErrClusterName = errors.New("the cluster names differ")
	// ErrPassword means that another node refused this node's route password.
	ErrPassword = errors.New("the route password was refused")
	// ErrTLS means that two nodes do not trust each other, that only one of them uses TLS, or that
	// this node's certificate is unusable. The message says which.
	ErrTLS = errors.New("TLS mismatch on routes")
	// ErrNotNode means that whatever answered at an address does not speak the route protocol.
	ErrNotNode = errors.New("not a node's route address")
	// ErrHTTP means that every address to join speaks HTTP.
	ErrHTTP = errors.New("nodes join by their route addresses, not by their HTTP addresses")
)

// ErrPort means that a port cannot be opened because its name is invalid or already in use.
var ErrPort = errors.New("port refused")

// Errors from sending.
var (
	// ErrTooLarge means that a payload exceeds [MaxPayload].
	ErrTooLarge = errors.New("payload too large")
	// ErrLane means that there is no such lane.
	ErrLane = errors.New("no such lane")
	// ErrClosed means that the bus is closed.
	ErrClosed = errors.New("bus is closed")
)
