// Package backupreport defines the catalogue's records of continuous backups.
//
// A continuous backup is a client, and cannot report its own death. So its first report creates a record, later
// ones renew it, and every node can tell from the record's age that the reports have ceased.
package backupreport

import (
	"fmt"
	"strings"
	"time"
	"unicode"

	"github.com/kvnode/kvnode/engine/internal/replica"
	"github.com/kvnode/kvnode/internal/base/record"
	"github.com/kvnode/kvnode/internal/base/reword"
	"github.com/kvnode/kvnode/kv"
)

const (
	// KeyPrefix is followed by the destination. Levels before 16 ignore these records.
	KeyPrefix = "B/"
	// MaxDestinations bounds the number of records.
	MaxDestinations = 16

	maxTextBytes = 512
	// precision is how wrong a record may become before a report replaces it. Each change is synced at every node.
	precision = 25 * time.Second
	// maxDuration keeps sums from overflowing.
	maxDuration = 100 * 365 * 24 * time.Hour
)

type stored struct {
	UnixMilli    int64  `cbor:"1,keyasint"`
	BehindMillis int64  `cbor:"2,keyasint,omitempty"`
	Problem      string `cbor:"3,keyasint,omitempty"`
}

// Normalize checks a report, and cuts it down to what is stored.
func Normalize(r kv.BackupReport) (kv.BackupReport, error) {
	if r.Destination == "" || r.Destination != shortLine(r.Destination) {
		return r, reword.As(fmt.Sprintf("name the backup's destination in 1 to %d bytes, without control characters", maxTextBytes), kv.ErrBadOption)
	}
	r.Behind = min(max(r.Behind, 0), maxDuration)
	r.Problem = shortLine(r.Problem)
	return r, nil
}

func shortLine(text string) string {
	text = strings.Join(strings.FieldsFunc(text, unicode.IsControl), " ")
	return strings.ToValidUTF8(text[:min(len(text), maxTextBytes)], "")
}

// Encode returns the record of a normalized report.
func Encode(c record.Codec, r kv.BackupReport, now time.Time) []byte {
	return c.Encode(stored{UnixMilli: now.UnixMilli(), BehindMillis: r.Behind.Milliseconds(), Problem: r.Problem})
}

// Status describes a backup by the most recent of its record's versions.
func Status(c record.Codec, destination string, versions []replica.Version, now time.Time) (s kv.BackupStatus, isExpected bool) {
	for _, v := range versions {
		r, err := record.Decode[stored](c, v.Value)
		// The last report arrives while the clock is a year ahead. It must not count as recent for that year.
		silence := min(now.Sub(time.UnixMilli(r.UnixMilli)).Abs(), maxDuration)
		if err != nil || isExpected && s.Silence <= silence {
			continue
		}
		behind := time.Duration(r.BehindMillis)*time.Millisecond + silence
		s = kv.BackupStatus{Destination: destination, Silence: silence, Behind: behind, Problem: r.Problem}
		isExpected = true
	}
	return s, isExpected
}

// IsRedundant reports whether a normalized report says about the same as the record.
func IsRedundant(r kv.BackupReport, s kv.BackupStatus) bool {
	return s.Silence < precision && (s.Behind-r.Behind).Abs() < precision && s.Problem == r.Problem
}
