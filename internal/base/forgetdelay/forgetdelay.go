// Package forgetdelay lets tests shorten the time after which a node forgets the members that are not expected
// back. It is not a field of kvnode.Config, because operators have ForgetAfter, which applies to every member.
// It also lets them forget devices sooner than kvnode.Config allows.
package forgetdelay

import (
	"context"
	"time"
)

type contextKey struct{}

// With returns a context with which kvnode.Open starts a node that has another delay.
func With(ctx context.Context, d time.Duration) context.Context {
	return context.WithValue(ctx, contextKey{}, d)
}

// Of returns the delay in a context, or 0 for the default.
func Of(ctx context.Context) time.Duration {
	d, _ := ctx.Value(contextKey{}).(time.Duration)
	return d
}

type devicesKey struct{}

// WithDevices is With for the time after which devices are forgotten.
func WithDevices(ctx context.Context, d time.Duration) context.Context {
	return context.WithValue(ctx, devicesKey{}, d)
}

// OfDevices returns that time, or 0 for the configured one.
func OfDevices(ctx context.Context) time.Duration {
	d, _ := ctx.Value(devicesKey{}).(time.Duration)
	return d
}
