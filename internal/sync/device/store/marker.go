package store

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/kvnode/kvnode/internal/base/disk"
	"github.com/kvnode/kvnode/internal/base/durable"
)

const (
	markerFolder = "store"
	markerFile   = "DEVICE"
	markerText   = "kvnode device, format %d\n"
	// format covers the layout of the directory and the encoding of the copy. Each record of the queue names
	// its own format.
	format = 1
)

// IsDeviceDir reports whether a directory belongs to a device.
func IsDeviceDir(path string) bool {
	_, err := os.Stat(markerPath(path))
	return err == nil
}

func markerPath(path string) string { return filepath.Join(path, markerFolder, markerFile) }

// readMarker reports whether a device has used the directory. It fails for one of a node or of a later
// release.
func readMarker(path string) (isUsed bool, _ error) {
	for _, name := range []string{"store/FORMAT", "store.whole", "consistent", "members.json"} {
		if _, err := os.Stat(filepath.Join(path, name)); err == nil {
			return false, fmt.Errorf("%w: %s belongs to a node, since it has %s: give the device a directory of its own with --data",
				disk.ErrForeign, path, name)
		}
	}
	text, err := os.ReadFile(markerPath(path))
	if errors.Is(err, fs.ErrNotExist) {
		return false, nil
	}
	if err != nil {
		return false, err
	}
	var found int
	if _, err := fmt.Sscanf(string(text), markerText, &found); err != nil || found < 1 {
		return false, fmt.Errorf("%s is damaged: delete that file, and start the release that last used the directory", markerPath(path))
	}
	if found > format {
		return false, fmt.Errorf("%w: %s has format %d, and this release knows formats up to %d: start the release that wrote it",
			disk.ErrLater, path, found, format)
	}
	return true, nil
}

// writeMarker writes the marker atomically and durably.
func writeMarker(path string) error {
	if err := durable.MakeFolder(filepath.Join(path, markerFolder)); err != nil {
		return err
	}
	return durable.WriteFile(markerPath(path), fmt.Appendf(nil, markerText, format))
}
