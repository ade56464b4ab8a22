package node

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"github.com/kvnode/kvnode"
	"github.com/kvnode/kvnode/cli/internal/shell"
	"github.com/kvnode/kvnode/internal/node/datadir"
)

// defaultDataDir is the folder of a node that has neither --data nor --name. With a name, that is appended.
const defaultDataDir = "kvnode-data"

const wantsDataDir = "it with --data DIRECTORY, or with --storage memory if this node is to keep nothing on disk"

// chooseDataDir gives a node without --data a folder in the current directory, unless it has asked for memory.
//
// It refuses a node that joins others. That may be meant to be disposable, as a container without a volume is. With a
// folder it would count as a durable copy, and the cluster would never forget it.
func (c configuration) chooseDataDir() error {
	switch {
	case c.DataDir != "", c.Storage == kvnode.InMemory:
		return nil
	case len(c.Join) > 0:
		return &kvnode.ConfigError{Field: "Join", Given: c.Join[0], Want: wantsDataDir}
	case c.NATSURL != "":
		return &kvnode.ConfigError{Field: "NATSURL", Given: c.NATSURL, Want: wantsDataDir}
	}
	c.DataDir = folderOf(c.Name, len(c.given["name"]) > 0)
	c.isDataDirChosen = true
	return nil
}

// folderOf returns the default folder of a node. One that gets or loses a --name that equals the host's keeps its folder.
func folderOf(name string, isNameGiven bool) string {
	named := defaultDataDir + "-" + name
	switch {
	case exists(named) && (isNameGiven || !exists(defaultDataDir)):
		return named
	case !isNameGiven, datadir.NodeName(defaultDataDir) == name:
		return defaultDataDir
	}
	return named
}

// describeDataDir says which default folder a node uses, and which one it would use with or without --name.
func (c configuration) describeDataDir() string {
	dir, _ := filepath.Abs(c.DataDir) // the node has just opened it
	text := "its data is in " + dir + "; to choose another directory, use --data"
	pattern, how := defaultDataDir, "without"
	if c.DataDir == defaultDataDir {
		pattern, how = defaultDataDir+"-*", "with"
	}
	if others, _ := filepath.Glob(pattern); len(others) > 0 { // the patterns are valid
		text += fmt.Sprintf("\nit does not use %s, where a node that was started %s --name has its data", shell.JoinList(others), how)
	}
	return text
}

func exists(path string) bool {
	_, err := os.Lstat(path)
	return err == nil
}

// explainDataDir adds the alternatives to an error about a folder that the user has not named.
func (c configuration) explainDataDir(err error) error {
	if c.isDataDirChosen && errors.Is(err, kvnode.ErrDataDir) {
		return fmt.Errorf("%w; the default is the folder %s in the current directory: "+
			"name another with --data, or keep nothing on disk with --storage memory", err, c.DataDir)
	}
	return err
}
