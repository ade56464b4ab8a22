package continuous

import (
	"bytes"
	"cmp"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"

	"filippo.io/age"

	"github.com/kvnode/kvnode/internal/model/ref"
)

// Key encrypts the files of a destination with age. The zero Key leaves them as they are.
type Key struct {
	identity  age.Identity
	recipient age.Recipient
	// secret hides the hashes of chunks, which would show that the cluster has a known file.
	secret []byte
	// emptySize is the length of an encrypted file without contents.
	emptySize int64
}

func newKey(identity age.Identity, recipient age.Recipient, secret string) (Key, error) {
	k := Key{identity: identity, recipient: recipient, secret: []byte(secret)}
	empty, err := k.encode("", nil)
	k.emptySize = int64(len(empty))
	return k, err
}

// ParseKey reads a file that age-keygen has written.
func ParseKey(text []byte) (Key, error) {
	var trimmed []byte
	for line := range bytes.Lines(bytes.TrimPrefix(text, []byte("\ufeff"))) {
		trimmed = append(append(trimmed, bytes.TrimSpace(line)...), '\n')
	}
	if all, _ := age.ParseIdentities(bytes.NewReader(trimmed)); len(all) == 1 { // the error could quote the key
		switch id := all[0].(type) {
		case *age.X25519Identity:
			return newKey(id, id.Recipient(), id.String())
		case *age.HybridIdentity:
			return newKey(id, id.Recipient(), id.String())
		}
	}
	return Key{}, errors.New("it must be UTF-8 text with exactly one line AGE-SECRET-KEY-...: use the file that 'age-keygen -o FILE' has written")
}

// fingerprint is public. It tells a wrong key from a damaged file.
func (k Key) fingerprint() string {
	if k.identity == nil {
		return "none"
	}
	return fmt.Sprintf("%.8x", sha256.Sum256(fmt.Append(nil, k.recipient)))
}

func (k Key) chunkID(hash ref.Hash) ref.Hash {
	if k.identity == nil {
		return hash
	}
	return ref.ContentHash(k.secret, hash[:])
}

// encode returns the contents of a file.
func (k Key) encode(name string, data []byte) ([]byte, error) {
	if k.identity == nil {
		return append(checksum(name, data), data...), nil
	}
	const headerBytes = 4096
	out := bytes.NewBuffer(make([]byte, 0, len(data)+headerBytes))
	w, err := age.Encrypt(out, k.recipient)
	if err != nil {
		return nil, err
	}
	_, err = io.Copy(w, io.MultiReader(bytes.NewReader(checksum(name, data)), bytes.NewReader(data)))
	err = cmp.Or(err, w.Close())
	return out.Bytes(), err
}

// storedSize returns the length of what encode makes of some bytes. age has a header of a fixed length for one recipient,
// and adds a tag to each block.
func (k Key) storedSize(size int64) int64 {
	const blockBytes, tagBytes = 64 << 10, 16
	if k.identity == nil {
		return sha256.Size + size
	}
	return k.emptySize + size + (sha256.Size+size-1)/blockBytes*tagBytes
}

// decode is the inverse of encode.
func (k Key) decode(name string, stored []byte) (_ []byte, isIntact bool) {
	if k.identity != nil {
		plain, err := age.Decrypt(bytes.NewReader(stored), k.identity)
		if err == nil {
			stored, err = io.ReadAll(plain)
		}
		if err != nil {
			return nil, false
		}
	}
	if len(stored) < sha256.Size {
		return nil, false
	}
	sum, data := stored[:sha256.Size], stored[sha256.Size:]
	return data, bytes.Equal(sum, checksum(name, data))
}

func checksum(name string, data []byte) []byte {
	h := sha256.New()
	_, _ = h.Write([]byte(name + "\n")) // a hash never fails
	_, _ = h.Write(data)
	return h.Sum(nil)
}
