package rest

import (
	"fmt"
	"net/http"
	"time"

	"github.com/kvnode/kvnode/internal/units"
)

// durationParam reads a number of units, or a duration such as 90s, which it rounds up to units. Absent is 0.
func durationParam(r *http.Request, name string, unit time.Duration) (uint64, error) {
	if n, err := uintParam(r, name); err == nil {
		return n, nil
	}
	value, _ := param(r, name)
	d, err := units.ParseDuration(value)
	if err != nil || d < 0 {
		return 0, fmt.Errorf("%w: %s is a whole number from 0, or a duration such as 30s, not %.40q", ErrBadRequest, name, value)
	}
	return (uint64(d) + uint64(unit) - 1) / uint64(unit), nil
}

// sizeParam reads a number of bytes, or a size such as 64MiB. Absent is 0.
func sizeParam(r *http.Request, name string) (uint64, error) {
	if n, err := uintParam(r, name); err == nil {
		return n, nil
	}
	value, _ := param(r, name)
	n, err := units.ParseBytes(value)
	if err != nil {
		return 0, fmt.Errorf("%w: %s %.40q %w", ErrBadRequest, name, value, err)
	}
	return uint64(n), nil
}
