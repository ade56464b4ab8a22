package httpwire

import (
	"fmt"
	"strconv"

	"github.com/zeebo/xxh3"

	"github.com/kvnode/kvnode/kv"
)

// ReportsPath is that of a person's reports of overlaps.
const ReportsPath = "/v1/overlaps"

// ReportsJSON is a list of reports.
type ReportsJSON struct {
	Overlaps []ReportJSON `json:"overlaps"`
	// Digest is what a device's feed announces for this list.
	Digest string `json:"digest"`
}

// ReportJSON is a kv.OverlapReport in JSON.
type ReportJSON struct {
	kv.OverlapReport

	Key       *text  `json:"key,omitempty"`
	KeyBase64 []byte `json:"key_base64,omitempty"`
}

// DismissalsJSON names the reports to dismiss.
type DismissalsJSON struct {
	Overlaps []DismissalJSON `json:"overlaps"`
}

// DismissalJSON names a report.
type DismissalJSON struct {
	ID    string `json:"id"`
	Order int64  `json:"order"`
}

// NewReportsJSON encodes a list of reports.
func NewReportsJSON(reports []kv.OverlapReport) ReportsJSON {
	j := ReportsJSON{Overlaps: make([]ReportJSON, len(reports)), Digest: DigestOfReports(reports)}
	for i, r := range reports {
		key := NewKeyJSON(r.Key)
		j.Overlaps[i] = ReportJSON{r, key.Key, key.KeyBase64}
	}
	return j
}

// Reports reverses NewReportsJSON.
func (j ReportsJSON) Reports() (reports []kv.OverlapReport, err error) {
	for _, r := range j.Overlaps {
		if r.OverlapReport.Key, err = (KeyJSON{r.Key, r.KeyBase64}).DecodeKey(); err != nil {
			return nil, err
		}
		reports = append(reports, r.OverlapReport)
	}
	return reports, nil
}

// DigestOfReports is empty for no reports. It is the same at all nodes that have them, in whatever order.
func DigestOfReports(reports []kv.OverlapReport) string {
	if len(reports) == 0 {
		return ""
	}
	var sum uint64
	for i := range reports {
		r := &reports[i]
		hasNames := r.Loser.User != "" && r.Winner.User != "" // an erasure takes one away
		sum += xxh3.Hash(fmt.Appendln(nil, r.ID, r.Order, r.Cut, hasNames))
	}
	return strconv.FormatUint(sum, 36)
}
