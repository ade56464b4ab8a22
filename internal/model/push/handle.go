package push

import (
	"context"

	"github.com/kvnode/kvnode/internal/model/lost"
)

// Sender sends pushes to one core. After an error, any of the writes may have been applied.
type Sender interface {
	Send(ctx context.Context, r Request) ([]Answer, error)
	// SendPart returns how many bytes of the upload the core has.
	SendPart(ctx context.Context, p Part) (received int, err error)
	// SendLost returns the answers to the first entries, and at least one.
	SendLost(ctx context.Context, r lost.Request) ([]lost.Answer, error)
}

// Handle lets a public client share its Sender within this module, without exporting a name. The client
// embeds a Handle under an unexported alias, and other packages call [Via].
type Handle struct{ sender Sender }

// NewHandle returns a handle of a sender.
func NewHandle(s Sender) Handle { return Handle{s} }

// Via returns the sender of a value that embeds a Handle.
func Via(client interface{ handle() Handle }) Sender { return client.handle().sender }

func (h Handle) handle() Handle { return h }
