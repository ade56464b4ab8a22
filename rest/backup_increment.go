package rest

import (
	"context"
	"io"

	"github.com/kvnode/kvnode/internal/model/increment"
)

// BackupIncrement is for 'kvnode backup --follow'. It writes the node's answer to one request of a continuous backup.
func (c *Client) BackupIncrement(ctx context.Context, w io.Writer, r increment.Request) error {
	return c.Backup(increment.WithRequest(ctx, r), w)
}
