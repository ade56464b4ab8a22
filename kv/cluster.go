package kv

import (
	"time"

	"github.com/kvnode/kvnode/clock"
)

// Release numbers what a node understands of what others write and send. Nodes of two releases
// share a cluster while it is upgraded, one by one. What a release has brought to frames, records
// and tokens is used only while every known member understands it; until then all goes on as in the
// release before.
type Release int

// Member is one known node of the cluster. Its HTTP is host:port, with https:// before it if the
// node speaks TLS, and empty if it serves no HTTP.
type Member struct {
	Name        string      `json:"name"`
	Incarnation clock.Actor `json:"incarnation"`
	HTTP        string      `json:"http"`
	Route       string      `json:"route"`
	Self        bool        `json:"self"`
	Connected   bool        `json:"connected"`
	Ready       bool        `json:"ready"`
	Restarts    int         `json:"restarts"`
	Uptime      string      `json:"uptime,omitempty"`
	// Release is what the node understands of what others write and send; 1 also stands for not
	// known. What a release has brought is used once every known member understands it.
	Release Release `json:"release"`
	// Disc says that the node keeps tables on disc, and counts for the levels of their writes.
	Disc bool `json:"disc,omitempty"`
	// DiskFull says that only the reserve is left on the disk of this connected node.
	DiskFull bool `json:"disk_full,omitempty"`
	// Seat is its copy of the consistent tables, or nil. Status leaves it out.
	Seat *Seat `json:"seat,omitempty"`
}

// Status describes this node.
type Status struct {
	Name     string        `json:"name"`
	Cluster  string        `json:"cluster"`
	Actor    clock.Actor   `json:"actor"`
	Ready    bool          `json:"ready"`
	Uptime   time.Duration `json:"uptime_ns"`
	Restarts int           `json:"restarts"`
	Members  []Member      `json:"members"`
	// Release is the latest that every known member understands.
	Release Release `json:"release"`
	Tables  int     `json:"tables"`
	Keys    int     `json:"keys"`
	// Conflicts counts keys with siblings.
	Conflicts int `json:"conflicts"`
	// Incarnations is the number of incarnations, dead ones included, that the longest of the
	// replicas' clocks names, and ClockBytes its size.
	Incarnations int `json:"incarnations"`
	ClockBytes   int `json:"clock_bytes"`
	// Network says what is wrong with the external NATS that the node uses; empty when nothing is.
	Network string `json:"network,omitempty"`
	// Disc says what is wrong with the disc of a node that has one, and what may be lost with it; empty
	// when nothing is. A loss is told until somebody removes the damaged store that was set aside.
	Disc string `json:"disc,omitempty"`
	// Consistent is nil where there are no consistent tables.
	Consistent *ReplicaStatus `json:"consistent,omitempty"`
	// Findings counts what the self-audit has found at this incarnation: keys whose data broke, and
	// partitions that differ from a peer's.
	Findings int64 `json:"findings"`
	// Digest is equal on two nodes when they know the same mutations of all tables.
	Digest string `json:"digest"`
	// Routes says how what travels between nodes is protected: "plain", "tls", or "switching" while
	// routes from before a reload still stand.
	Routes string `json:"routes,omitempty"`
	// CertificatesEnding says when those of the node's certificates expire that have less than a week
	// left, by their use: "http", "route" or "nats".
	CertificatesEnding map[string]time.Time `json:"certificates_ending,omitempty"`
	// Exposed says that the node lets in everybody at an address beyond loopback: HTTP without users
	// or required certificates, or plain routes.
	Exposed bool `json:"exposed,omitempty"`
	// Users is the fingerprint of the node's users and their rights; empty when it has none.
	Users string `json:"users,omitempty"`
	// OtherUsers names the connected members whose users are not those of this node. Every member
	// holds all data, so these let in whom this node refuses, or the reverse.
	OtherUsers map[string]UsersMismatch `json:"other_users,omitempty"`
}

// UsersMismatch says how the users of a member differ from those of the asked node.
type UsersMismatch string

// The ways in which users differ.
const (
	// UsersDifferent is a member with other users, or other rights.
	UsersDifferent UsersMismatch = "different"
	// UsersNone is a member that asks nobody to log in.
	UsersNone UsersMismatch = "none"
	// UsersUnknown is a member that does not say, as nodes of releases without users do not.
	UsersUnknown UsersMismatch = "unknown"
)
