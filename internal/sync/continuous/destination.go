package continuous

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"strings"

	"github.com/fxamacker/cbor/v2"

	"github.com/kvnode/kvnode/internal/base/reword"
	"github.com/kvnode/kvnode/internal/sync/continuous/objects"
	"github.com/kvnode/kvnode/kv"
)

const (
	formatFile    = "kvnode-backup"
	formatText    = "kvnode continuous backup %d\nkey %s\n"
	formatVersion = 1

	logFolder      = "log/"
	dataFolder     = "data/"
	usesFolder     = "uses/"
	erasuresFolder = "erasures/"
	chunksFolder   = "chunks/"

	// numTransfers is how many small files are read or written at once.
	numTransfers = 8
)

// ErrUnusable means that a destination needs another key or release, or has other files. Trying again does not help.
var ErrUnusable = errors.New("unusable destination")

// FileError reports a missing or damaged file. It wraps kv.ErrBadBackup.
type FileError struct {
	File    string `json:"file"`
	Problem string `json:"problem"`
}

// The values of FileError.Problem.
const (
	missing = "missing"
	damaged = "damaged"
)

func (e *FileError) Error() string { return "the backup's file " + e.File + " is " + e.Problem }
func (e *FileError) Unwrap() error { return kv.ErrBadBackup }

func isFileError(err error) bool {
	_, is := errors.AsType[*FileError](err)
	return is
}

// Destination is where a continuous backup is kept. It is safe for concurrent use.
type Destination struct {
	Store objects.Store
	Key   Key
}

// checkFormat returns a FileError if the destination does not say what it is.
func (d Destination) checkFormat(ctx context.Context) error {
	text, err := d.Store.Read(ctx, formatFile)
	if errors.Is(err, fs.ErrNotExist) {
		return &FileError{formatFile, missing}
	}
	if err != nil {
		return err
	}
	var version int
	var key string
	_, err = fmt.Sscanf(string(text), formatText, &version, &key)
	switch noKey := (Key{}).fingerprint(); {
	case version > formatVersion:
		return d.unusable(fmt.Sprintf("has format %d: use a release that reads it", version))
	case err != nil:
		return &FileError{formatFile, damaged}
	case key == d.Key.fingerprint():
		return nil
	case key == noKey:
		return d.unusable("is not encrypted: leave out --key-file, or begin an encrypted backup in a new destination")
	case d.Key.fingerprint() == noKey:
		return d.unusable("is encrypted: pass its key with --key-file")
	}
	return d.unusable("is encrypted with another key: pass that one with --key-file")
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
	err := d.Store.Create(ctx, formatFile, fmt.Appendf(nil, formatText, formatVersion, d.Key.fingerprint()))
	if errors.Is(err, fs.ErrExist) {
		return d.checkFormat(ctx)
	}
	return err
}

func (d Destination) create(ctx context.Context, name string, data []byte) error {
	stored, err := d.Key.encode(name, data)
	if err != nil {
		return fmt.Errorf("encrypt %s: %w", name, err)
	}
	return d.Store.Create(ctx, name, stored)
}

// ensure is create for a name that determines the contents. The file exists, for example, if an answer was lost.
func (d Destination) ensure(ctx context.Context, name string, data []byte) error {
	if err := d.create(ctx, name, data); !errors.Is(err, fs.ErrExist) {
		return err
	}
	return nil
}

func (d Destination) exists(ctx context.Context, name string) (bool, error) {
	_, err := d.Store.Stat(ctx, name)
	if errors.Is(err, fs.ErrNotExist) {
		return false, nil
	}
	return err == nil, err
}

func (d Destination) read(ctx context.Context, name string) ([]byte, error) {
	stored, err := d.Store.Read(ctx, name)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, &FileError{name, missing}
	}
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

// walk visits the files in a folder and below it.
func (d Destination) walk(ctx context.Context, folder string, visit func(objects.Info) error) error {
	for info, err := range d.Store.List(ctx, folder) {
		switch {
		case err != nil:
		case strings.HasSuffix(info.Name, "/"):
			err = d.walk(ctx, info.Name, visit)
		default:
			err = visit(info)
		}
		if err != nil {
			return err
		}
	}
	return nil
}
