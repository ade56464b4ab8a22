package continuous

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"strings"
	"syscall"

	"github.com/fxamacker/cbor/v2"

	"github.com/kvnode/kvnode/internal/base/reword"
	"github.com/kvnode/kvnode/internal/model/increment"
	"github.com/kvnode/kvnode/internal/sync/continuous/objects"
	"github.com/kvnode/kvnode/kv"
)

const (
	formatFile    = "kvnode-backup"
	formatText    = "kvnode continuous backup %d\nkey %s\n"
	formatVersion = 2

	logFolder       = "log/"
	confirmedFolder = "confirmed/"
	dataFolder      = "data/"
	usesFolder      = "uses/"
	erasuresFolder  = "erasures/"
	chunksFolder    = "chunks/"

	// numTransfers is how many small files are read or written at once.
	numTransfers = 8
)

// ErrUnusable means that a destination needs another key or release, or has other files. Trying again does not help.
var ErrUnusable = errors.New("unusable destination")

// FileError reports a missing, damaged or archived file. It wraps kv.ErrBadBackup.
type FileError struct {
	File    string `json:"file"`
	Problem string `json:"problem"`
}

// The values of FileError.Problem.
const (
	missing  = "missing"
	damaged  = "damaged"
	archived = "archived"
)

func (e *FileError) Error() string { return "the backup's file " + e.File + " is " + e.Problem }
func (e *FileError) Unwrap() error { return kv.ErrBadBackup }

// Number is that of the first entry which needs the file, if that is neither a chunk nor the format file.
func (e *FileError) Number() uint64 { return numberOf(e.File) }

// IsArchived reports whether the file is in a storage class that cannot be read, such as Glacier.
func (e *FileError) IsArchived() bool { return e.Problem == archived }

func isFileError(err error) bool { return problemOf(err) != "" }

// problemOf returns FileError.Problem, or "" for any other error.
func problemOf(err error) string {
	if bad, isOfFile := errors.AsType[*FileError](err); isOfFile {
		return bad.Problem
	}
	return ""
}

// Destination is where a continuous backup is kept. It is safe for concurrent use.
type Destination struct {
	Store objects.Store
	Key   Key
}

// checkFormat returns the version of the format, or a FileError if the destination does not say what it is.
func (d Destination) checkFormat(ctx context.Context) (version int, _ error) {
	text, err := d.readStored(ctx, formatFile)
	if err != nil {
		return 0, err
	}
	var key string
	_, err = fmt.Sscanf(string(text), formatText, &version, &key)
	switch noKey := (Key{}).fingerprint(); {
	case version > formatVersion:
		return version, d.unusable(fmt.Sprintf("has format %d: use a release that reads it", version))
	case err != nil:
		return version, &FileError{formatFile, damaged}
	case key == d.Key.fingerprint():
		return version, nil
	case key == noKey:
		return version, d.unusable("is not encrypted: leave out --key-file, or begin an encrypted backup in a new destination")
	case d.Key.fingerprint() == noKey:
		return version, d.unusable("is encrypted: pass its key with --key-file")
	}
	return version, d.unusable("is encrypted with another key: pass that one with --key-file")
}

func (d Destination) unusable(why string) error {
	return reword.As(d.Store.String()+" "+why, ErrUnusable)
}

// checkEmpty refuses a destination with files that the follower might later remove as its own.
func (d Destination) checkEmpty(ctx context.Context) error {
	for info, err := range d.Store.List(ctx, "") {
		isHarmless := strings.HasPrefix(info.Name, ".") || info.Name == "lost+found/" || info.Name == objects.TempFolder
		switch {
		case err != nil:
			return err
		case !isHarmless && info.Name != formatFile:
			return d.unusable(fmt.Sprintf("has other files, such as %q: name an empty or new folder", info.Name))
		}
	}
	return nil
}

func (d Destination) writeFormat(ctx context.Context) error {
	return d.Store.Write(ctx, formatFile, fmt.Appendf(nil, formatText, formatVersion, d.Key.fingerprint()))
}

// renewFormat replaces a format file that is bad or older. Release 0.4.0 then refuses the log instead of misreading it.
func (d Destination) renewFormat(ctx context.Context) error {
	version, err := d.checkFormat(ctx)
	if isOlder := err == nil && version < formatVersion; isOlder || isFileError(err) {
		return d.writeFormat(ctx)
	}
	return err
}

func (d Destination) write(ctx context.Context, name string, data []byte) error {
	stored, err := d.Key.encode(name, data)
	if err != nil {
		return fmt.Errorf("encrypt %s: %w", name, err)
	}
	return d.Store.Write(ctx, name, stored)
}

func (d Destination) writeAs(ctx context.Context, name string, v any) error {
	return d.write(ctx, name, increment.Encode(v))
}

func (d Destination) exists(ctx context.Context, name string) (bool, error) {
	_, err := d.Store.Stat(ctx, name)
	if errors.Is(err, fs.ErrNotExist) {
		return false, nil
	}
	return err == nil, err
}

func (d Destination) readStored(ctx context.Context, name string) ([]byte, error) {
	stored, err := d.Store.Read(ctx, name)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return nil, &FileError{name, missing}
	case errors.Is(err, objects.ErrArchived):
		return nil, &FileError{name, archived}
	case errors.Is(err, syscall.EIO): // a bad sector
		return nil, &FileError{name, damaged}
	}
	return stored, err
}

func (d Destination) read(ctx context.Context, name string) ([]byte, error) {
	stored, err := d.readStored(ctx, name)
	if err != nil {
		return nil, err
	}
	data, isIntact := d.Key.decode(name, stored)
	if !isIntact {
		return nil, &FileError{name, damaged}
	}
	return data, nil
}

func readAs[T any](ctx context.Context, d Destination, name string) (v T, _ error) {
	data, err := d.read(ctx, name)
	if err == nil && cbor.Unmarshal(data, &v) != nil {
		err = &FileError{name, damaged}
	}
	return v, err
}
