package continuous

import (
	"bytes"
	"fmt"
	"io"
	"os"
)

// spoolMemoryBytes is how much a spool keeps in memory. An ordinary increment thus needs no disk, which may be full.
const spoolMemoryBytes = 8 << 20

// spool keeps bytes in memory, or in a temporary file if they are many. The zero spool is empty. It must be closed.
type spool struct {
	size      int64
	unwritten []byte
	file      *os.File
}

func (s *spool) Write(p []byte) (int, error) {
	s.unwritten = append(s.unwritten, p...)
	s.size += int64(len(p))
	if len(s.unwritten) < spoolMemoryBytes {
		return len(p), nil
	}
	return len(p), s.flush()
}

func (s *spool) flush() (err error) {
	if s.file == nil {
		if s.file, err = os.CreateTemp("", "kvnode-backup-*"); err == nil {
			_ = os.Remove(s.file.Name()) // so that a crash leaves nothing, except on Windows
		}
	}
	if err == nil {
		_, err = s.file.Write(s.unwritten)
	}
	if err != nil {
		return fmt.Errorf("%w: set TMPDIR to a folder with room for the tables", err)
	}
	s.unwritten = s.unwritten[:0]
	return nil
}

// section returns a reader of some bytes, which is valid until the next Write.
func (s *spool) section(from, until int64) io.Reader {
	inFile := s.size - int64(len(s.unwritten))
	rest := bytes.NewReader(s.unwritten[max(from-inFile, 0):max(until-inFile, 0)])
	if from >= inFile {
		return rest
	}
	return io.MultiReader(io.NewSectionReader(s.file, from, min(until, inFile)-from), rest)
}

func (s *spool) read(from, until int64) ([]byte, error) {
	data := make([]byte, until-from)
	_, err := io.ReadFull(s.section(from, until), data)
	return data, err
}

func (s *spool) close() {
	if s.file != nil {
		_ = s.file.Close()
		_ = os.Remove(s.file.Name())
	}
}
