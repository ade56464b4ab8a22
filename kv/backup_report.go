package kv

import "time"

// BackupReport is what a continuous backup tells the cluster about itself, about every ten seconds.
type BackupReport struct {
	// Destination identifies the backup, in at most 512 bytes. It is logged, so it must not contain a secret.
	Destination string `json:"destination"`
	// Behind is the time since the destination was last known to have everything.
	Behind time.Duration `json:"behind_ns"`
	// Problem says why the last attempt has failed, if it has. The cluster keeps its first 512 bytes.
	Problem string `json:"problem,omitempty"`
}

// BackupStatus describes a continuous backup that the cluster expects.
type BackupStatus struct {
	Destination string `json:"destination"`
	// Silence is the time since the last report, and Behind includes it. Both may be off by half a minute,
	// because not every report is stored.
	Silence time.Duration `json:"silence_ns"`
	Behind  time.Duration `json:"behind_ns"`
	// Problem is that of the last report.
	Problem string `json:"problem,omitempty"`
}
