package objects

import (
	"cmp"
	"context"
	"errors"
	"io"
	"io/fs"
	"iter"
	"os"
	"path/filepath"
	"strings"

	"github.com/kvnode/kvnode/internal/base/durable"
)

// TempFolder has the files that a Folder is writing. A crash leaves them there.
const TempFolder = "kvnode-tmp/"

// Folder is the Store at a path. Only its owner can read its files.
type Folder string

var _ Store = Folder("")

func (f Folder) String() string { return string(f) }

func (f Folder) path(name string) string { return filepath.Join(string(f), filepath.FromSlash(name)) }

// Create implements Store.
func (f Folder) Create(ctx context.Context, name string, data []byte) error {
	path := f.path(name)
	if err := cmp.Or(ctx.Err(), durable.MakeFolder(f.path(TempFolder)), durable.MakeFolder(filepath.Dir(path))); err != nil {
		return err
	}
	temp, err := os.CreateTemp(f.path(TempFolder), "")
	if err != nil {
		return err
	}
	defer func() { _ = os.Remove(temp.Name()) }()
	_, err = temp.Write(data)
	if err := cmp.Or(err, temp.Sync(), temp.Close()); err != nil {
		return err
	}
	if err := publish(temp.Name(), path); err != nil {
		return err
	}
	return durable.SyncFolder(filepath.Dir(path))
}

// publish gives a file a name that nothing has. That is atomic only with hard links, which exFAT and some shares lack.
func publish(temp, path string) error {
	if err := os.Link(temp, path); err == nil || errors.Is(err, fs.ErrExist) {
		return err
	}
	if _, err := os.Lstat(path); !errors.Is(err, fs.ErrNotExist) {
		return cmp.Or(err, fs.ErrExist)
	}
	return os.Rename(temp, path)
}

// Read implements Store.
func (f Folder) Read(ctx context.Context, name string) ([]byte, error) {
	if err := ctx.Err(); err != nil {
		return nil, err
	}
	file, err := os.Open(f.path(name))
	if err != nil {
		return nil, err
	}
	defer func() { _ = file.Close() }()
	return ReadBounded(file)
}

// Stat implements Store.
func (f Folder) Stat(ctx context.Context, name string) (Info, error) {
	info, err := os.Stat(f.path(name))
	if err := cmp.Or(ctx.Err(), err); err != nil {
		return Info{}, err
	}
	return Info{Name: name, Modified: info.ModTime()}, nil
}

// List implements Store.
func (f Folder) List(ctx context.Context, folder string) iter.Seq2[Info, error] {
	return func(yield func(Info, error) bool) {
		err := f.list(ctx, folder, func(info Info) bool { return yield(info, nil) })
		if err != nil && !errors.Is(err, io.EOF) && !errors.Is(err, fs.ErrNotExist) {
			yield(Info{}, err)
		}
	}
}

func (f Folder) list(ctx context.Context, folder string, yield func(Info) bool) error {
	const pageSize = 1000
	dir, err := os.Open(f.path(folder))
	if err != nil {
		return err
	}
	defer func() { _ = dir.Close() }()
	for {
		page, err := dir.Readdir(pageSize)
		if err := cmp.Or(ctx.Err(), err); err != nil {
			return err
		}
		for _, file := range page {
			info := Info{Name: folder + file.Name(), Modified: file.ModTime()}
			if file.IsDir() {
				info.Name += "/"
			}
			if !yield(info) {
				return nil
			}
		}
	}
}

// Remove implements Store. It also removes a folder, if that is empty.
func (f Folder) Remove(ctx context.Context, name string) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	err := os.Remove(f.path(name))
	if errors.Is(err, fs.ErrNotExist) || strings.HasSuffix(name, "/") {
		return nil
	}
	return err
}
