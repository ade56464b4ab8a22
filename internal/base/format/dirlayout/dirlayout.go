// Package dirlayout names the folders of a node's data directory, and tells a folder that has lost its data from a new one.
// Package datadir describes the whole directory.
//
// A folder that was removed, or whose disk is not mounted, looks just like one that has never been needed. So once a folder
// is in use, it has a marker file beside it, such as store.used.
package dirlayout

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
)

// The folders that only the node's account may read.
const (
	Store   = "store"
	Strong  = "consistent"
	Shards  = "shards"
	Content = "content"
	Journal = "journal"
	Reports = "reports"
	Dropped = "dropped"
	Scratch = "scratch"
	Issuers = "issuers"
)

// Database is the subfolder of Store, Strong and Shards that has Pebble's files.
const Database = "pebble"

// copySuffix ends the name of a store that is being rebuilt, or was set aside.
var copySuffix = regexp.MustCompile(`\.(next|whole|aside-\d+|until-\d{8}-[\d.]+)$`)

// IsOwnFolder reports whether a node has made the folder with this name.
func IsOwnFolder(name string) bool {
	return slices.Contains([]string{Store, Strong, Shards}, copySuffix.ReplaceAllString(name, "")) ||
		slices.Contains([]string{Content, Journal, Reports, Dropped, Scratch, Issuers}, name)
}

// Marker returns the path of a folder's marker.
func Marker(folder string) string { return filepath.Clean(folder) + ".used" }

// MarkUsed writes the marker of a folder whose database exists. The marker of Content has an ID, and package chunkstore writes it.
func MarkUsed(folder string) {
	_ = os.WriteFile(Marker(folder), nil, 0o600) // a full disk must still be read, and the next start tries again
}

// IsLost reports whether a folder has a marker, but no data. It returns false if the folder cannot be read.
func IsLost(folder string) bool {
	if _, err := os.Lstat(Marker(folder)); err != nil {
		return false
	}
	if filepath.Base(folder) == Content { // package chunkstore waits for an empty one to be mounted
		_, err := os.Lstat(folder)
		return errors.Is(err, fs.ErrNotExist)
	}
	files, err := os.ReadDir(filepath.Join(folder, Database))
	// Without the file that names its manifest, Pebble creates a new database.
	namesManifest := func(f fs.DirEntry) bool { return strings.HasPrefix(f.Name(), "marker.manifest.") }
	return errors.Is(err, fs.ErrNotExist) || err == nil && !slices.ContainsFunc(files, namesManifest)
}
