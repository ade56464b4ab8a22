// Package formoptions passes further options of a run with forms from the command line to package torture.
// They travel in the context, because that package is importable, and may gain no public names.
package formoptions

import "context"

// Options extend torture.Options.Forms. The zero value gives plain documents, and a browser's store in Node.js.
type Options struct {
	// Orders makes the documents the orders of the shop in testdata/shop.
	Orders bool
	// Plugin is the shop's plugin. Without it json-merge merges the orders, which shows that the checks can fail.
	Plugin []byte
	// Browser is a shell command that runs the browser's store, as formcheck.StartBrowser describes.
	Browser string
}

type contextKey struct{}

// With returns a context for torture.Run.
func With(ctx context.Context, o Options) context.Context {
	return context.WithValue(ctx, contextKey{}, o)
}

// From returns the options of a context, or the zero value.
func From(ctx context.Context) Options {
	o, _ := ctx.Value(contextKey{}).(Options)
	return o
}
