package contentcheck

import (
	"errors"
	"fmt"
	"io/fs"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
)

// Copies is the number of copies that the table must have.
const Copies = 2

// Files lists the chunk files in some data directories, including unfinished ones.
func Files(dirs ...string) (paths []string) {
	for _, dir := range dirs {
		names, _ := fs.Glob(os.DirFS(dir), "content/??/*") // the pattern is valid
		for _, name := range names {
			paths = append(paths, filepath.Join(dir, name))
		}
	}
	return paths
}

// CheckCopies returns an error unless the files include enough intact copies of each chunk.
func CheckCopies(files, chunks []string) error {
	intact := map[string]int{}
	for _, path := range files {
		name := filepath.Base(path)
		if !slices.Contains(chunks, name) {
			continue
		}
		if data, err := os.ReadFile(path); err == nil && hashOf(data) == name {
			intact[name]++
		}
	}
	for _, chunk := range chunks {
		if intact[chunk] < Copies {
			return fmt.Errorf("chunk %s has %d of %d intact copies", chunk, intact[chunk], Copies)
		}
	}
	return nil
}

// CheckCollected is like CheckCopies, but also fails if there is any other file.
func CheckCollected(files, chunks []string) error {
	copies := map[string]int{}
	for _, path := range files {
		name := filepath.Base(path)
		copies[name]++
		switch {
		case !slices.Contains(chunks, name):
			return fmt.Errorf("no value refers to %s", path)
		case copies[name] > Copies:
			return fmt.Errorf("chunk %s has more than %d copies", name, Copies)
		}
	}
	return CheckCopies(files, chunks)
}

// FlipBit inverts a random bit of a chunk file in place. It never recreates a deleted file.
func FlipBit(r *rand.Rand, path string) (err error) {
	f, err := os.OpenFile(path, os.O_RDWR, 0)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, f.Close()) }()
	info, err := f.Stat()
	if err != nil {
		return err
	}
	b, offset := []byte{0}, r.Int64N(max(info.Size(), 1))
	if _, err := f.ReadAt(b, offset); err != nil {
		return err
	}
	b[0] ^= 1 << r.IntN(8)
	_, err = f.WriteAt(b, offset)
	return err
}
