package objects

import (
	"cmp"
	"context"
	"errors"
	"io"
	"io/fs"
	"iter"
	"os"
	"path"
	"path/filepath"
	"slices"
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

// Write implements Store.
func (f Folder) Write(ctx context.Context, name string, data []byte) error {
	target := f.path(name)
	if err := cmp.Or(ctx.Err(), durable.MakeFolder(f.path(TempFolder)), durable.MakeFolder(filepath.Dir(target))); err != nil {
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
	if err := os.Rename(temp.Name(), target); err != nil {
		return err
	}
	return durable.SyncFolder(filepath.Dir(target))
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
	if info.IsDir() {
		name += "/"
	}
	return Info{Name: name, Size: info.Size(), Modified: info.ModTime()}, nil
}

// List implements Store.
func (f Folder) List(ctx context.Context, folder string) iter.Seq2[Info, error] {
	return f.matches(ctx, folder)
}

// Walk implements Store.
func (f Folder) Walk(ctx context.Context, prefix string) iter.Seq2[Info, error] {
	return func(yield func(Info, error) bool) { f.walk(ctx, prefix, yield) }
}

func (f Folder) walk(ctx context.Context, prefix string, yield func(Info, error) bool) (wantsMore bool) {
	for info, err := range f.matches(ctx, prefix) {
		if strings.HasSuffix(info.Name, "/") {
			wantsMore = f.walk(ctx, info.Name, yield)
		} else {
			wantsMore = yield(info, err)
		}
		if !wantsMore {
			return false
		}
	}
	return true
}

// matches yields the files and folders that begin with a prefix, and are directly in the folder that it names.
func (f Folder) matches(ctx context.Context, prefix string) iter.Seq2[Info, error] {
	return func(yield func(Info, error) bool) {
		err := f.list(ctx, prefix, func(info Info) bool { return yield(info, nil) })
		if err != nil && !errors.Is(err, io.EOF) && !errors.Is(err, fs.ErrNotExist) {
			yield(Info{}, err)
		}
	}
}

func (f Folder) list(ctx context.Context, prefix string, yield func(Info) bool) error {
	const pageSize = 1000
	folder, beginning := path.Split(prefix)
	dir, err := os.Open(f.path(folder))
	if err != nil {
		return err
	}
	defer func() { _ = dir.Close() }()
	for {
		page, err := dir.Readdirnames(pageSize)
		if err := cmp.Or(ctx.Err(), err); err != nil {
			return err
		}
		for _, name := range slices.DeleteFunc(page, func(name string) bool { return !strings.HasPrefix(name, beginning) }) {
			switch info, err := f.Stat(ctx, folder+name); {
			case errors.Is(err, fs.ErrNotExist):
				// It has just been removed.
			case err != nil:
				return err
			case !yield(info):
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
