package shell

import (
	"context"
	"os"
	"strings"
	"sync"

	"github.com/kvnode/kvnode/internal/base/jwtclaims"
	"github.com/kvnode/kvnode/internal/users/access"
)

// tokenFile is a file with an access token that another program renews. It is safe for concurrent use.
type tokenFile struct {
	flag, path string

	mu    sync.Mutex // guards the fields below
	token string
	// seen describes the file when it last had a token, and is nil before it is first read again.
	seen os.FileInfo
}

// FollowTokenFile returns a function that gives the current token in the file of a flag, from which token has been
// read. It returns nil for a pipe or a terminal, which can be read only once.
func FollowTokenFile(flag, path, token string) func(context.Context) (string, error) {
	if info, err := os.Stat(path); err != nil || !info.Mode().IsRegular() {
		return nil
	}
	return (&tokenFile{flag: flag, path: path, token: token}).current
}

// current keeps the last token while the file has none. It may be empty while it is rewritten, or have the word "null"
// from jq because the identity provider has answered with an error.
func (f *tokenFile) current(context.Context) (string, error) {
	info, err := os.Stat(f.path)
	f.mu.Lock()
	defer f.mu.Unlock()
	if err == nil && !f.hasSeen(info) {
		if line, err := readOnlyLine(f.flag, f.path); err == nil && namesUser(strings.TrimSpace(line)) {
			f.token, f.seen = strings.TrimSpace(line), info
		}
	}
	return f.token, nil
}

// namesUser reports whether a text is a token of an identity provider, or one that 'kvnode user' makes.
func namesUser(token string) bool {
	_, isFromProvider := jwtclaims.Subject(token)
	_, user := access.DescribeToken(token)
	return isFromProvider || user != ""
}

func (f *tokenFile) hasSeen(info os.FileInfo) bool {
	return f.seen != nil && os.SameFile(f.seen, info) && f.seen.ModTime().Equal(info.ModTime()) && f.seen.Size() == info.Size()
}
