// Package client uses the HTTP client as a small program does.
package client

import (
	"context"

	"github.com/kvnode/kvnode/rest"
)

// Read returns the value of a key.
func Read(ctx context.Context, c *rest.Client) ([]byte, error) {
	e, err := c.Get(ctx, "carts", "anna")
	return e.Value, err
}
