package rest

// A TokenFunc gives the token of whoever is logged in now, who may not be the author of an edit. A node keeps the
// idempotency keys of end users apart, so a repetition under another's token would count twice, and as theirs.

import (
	"fmt"
	"slices"
	"sync"

	"github.com/kvnode/kvnode/internal/base/jwtclaims"
	"github.com/kvnode/kvnode/internal/users/access"
)

// maxUnconfirmedSaves bounds the saves whose authors a client remembers.
const maxUnconfirmedSaves = 1000

var errOtherUser = fmt.Errorf("%w: the access token is now another user's: repeat the write when its author has logged in again", access.ErrUnauthenticated)

// saveAuthors has the authors of the latest unconfirmed saves. It is safe for concurrent use.
type saveAuthors struct {
	mu    sync.Mutex
	saves []unconfirmedSave
}

type unconfirmedSave struct {
	idempotencyKey string
	author         *jwtclaims.Author
}

// of returns the author of the save with an idempotency key, or one that is not known yet.
func (s *saveAuthors) of(idempotencyKey string) *jwtclaims.Author {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, save := range s.saves {
		if save.idempotencyKey == idempotencyKey {
			return save.author
		}
	}
	return &jwtclaims.Author{}
}

func (s *saveAuthors) add(idempotencyKey string, author *jwtclaims.Author) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.saves) == maxUnconfirmedSaves {
		s.saves = slices.Delete(s.saves, 0, 1)
	}
	s.saves = append(s.saves, unconfirmedSave{idempotencyKey, author})
}
