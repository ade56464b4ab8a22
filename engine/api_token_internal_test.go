package engine

import (
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base64"
	"encoding/binary"
	"testing"

	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/engine/internal/abbreviation"
	"github.com/kvnode/kvnode/internal/dev/test/proptest"
	"github.com/kvnode/kvnode/internal/model/backend"
	"github.com/kvnode/kvnode/internal/model/readinfo"
	"github.com/kvnode/kvnode/kv"
)

func tokenTable() *table {
	return newTable("carts", 3, kv.TableOptions{Type: kv.Set}, clock.ActorFrom([16]byte{1}))
}

func tokenSecret() []byte { return []byte("sixteen bytes of") }

func encodeToken(secret []byte, t *table, key string, seen clock.Context) string {
	return backend.JoinContext(nil, new(signer).appendToken(nil, secret, tokenBinding(t, key), readinfo.Info{}, appendLastDots(nil, seen), abbreviation.ID{}))
}

func decodeToken(secrets [][]byte, t *table, key, text string) (clock.Context, error) {
	_, b, err := backend.SplitContext(text)
	if err != nil {
		return nil, err
	}
	body, err := new(signer).openToken(secrets, t, key, b)
	return body.listed, err
}

func TestTokenOfAnotherSecretIsRefused(t *testing.T) {
	token := encodeToken([]byte("another sixteen!"), tokenTable(), "k", clock.Context{})
	_, err := decodeToken([][]byte{tokenSecret()}, tokenTable(), "k", token)
	require.ErrorIs(t, err, kv.ErrBadContext)
	_, err = decodeToken([][]byte{tokenSecret(), []byte("another sixteen!")}, tokenTable(), "k", token)
	require.NoError(t, err)
}

func TestTokenIsReadBackAsWritten(t *testing.T) {
	proptest.Check(t, func(t *rapid.T) {
		actors := rapid.SliceOfNDistinct(rapid.Uint64Min(1), 0, 20, rapid.ID[uint64]).Draw(t, "actors")
		seen := clock.Context{}
		for _, a := range actors {
			seen[clock.ActorFrom([16]byte(binary.BigEndian.AppendUint64(make([]byte, 8), a)))] = rapid.Uint64Min(1).Draw(t, "counter")
		}
		key := rapid.String().Draw(t, "key")
		back, err := decodeToken([][]byte{tokenSecret()}, tokenTable(), key, encodeToken(tokenSecret(), tokenTable(), key, seen))
		require.NoError(t, err)
		require.Equal(t, seen, back)
		_, err = decodeToken([][]byte{tokenSecret()}, tokenTable(), key+"x", encodeToken(tokenSecret(), tokenTable(), key, seen))
		require.ErrorIs(t, err, kv.ErrBadContext)
	})
}

// FuzzTokenIsReadOrRefused tries hostile entries, both bare and wrapped in a valid binding and
// HMAC.
func FuzzTokenIsReadOrRefused(f *testing.F) {
	f.Add([]byte(nil))
	f.Add(make([]byte, actorBytes))
	f.Add(make([]byte, actorBytes+1))
	f.Add(append(make([]byte, actorBytes), 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0x01))
	f.Add(append(make([]byte, actorBytes), 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0x7f))
	f.Fuzz(func(t *testing.T, entries []byte) {
		body := binary.BigEndian.AppendUint64([]byte{tokenVersion}, tokenBinding(tokenTable(), "k"))
		body = append(body, entries...)
		isRecorded := base64.RawURLEncoding.EncodeToString(append(body, authenticate(tokenSecret(), body)...))
		for _, token := range []string{isRecorded, string(entries), base64.RawURLEncoding.EncodeToString(entries)} {
			seen, err := decodeToken([][]byte{tokenSecret()}, tokenTable(), "k", token)
			if err != nil {
				require.ErrorIs(t, err, kv.ErrBadContext)
				continue
			}
			again, err := decodeToken([][]byte{tokenSecret()}, tokenTable(), "k", encodeToken(tokenSecret(), tokenTable(), "k", seen))
			require.NoError(t, err)
			require.Equal(t, seen, again)
		}
	})
}

func authenticate(secret, body []byte) []byte {
	mac := hmac.New(sha256.New, secret)
	mac.Write(body)
	return mac.Sum(nil)[:tokenCode]
}

func TestASignerMakesThePlainHMACWhateverItSignedBefore(t *testing.T) {
	var s signer
	for i, secret := range []string{"one", "one", "two", "one"} {
		body := []byte{byte(i)}
		require.Equal(t, authenticate([]byte(secret), body), s.appendCode(nil, []byte(secret), body))
	}
}
