package kv

import (
	"context"
	"errors"
	"io"
	"time"
)

// Limits of content tables.
const (
	// MaxContentBytes is the maximum size of a value that is written with PutFrom.
	MaxContentBytes int64 = 64 << 30
	// MaxCopies is the maximum of TableOptions.Copies.
	MaxCopies = 255
	// MaxContentTypeBytes is the maximum length of a value's media type, with its parameters.
	MaxContentTypeBytes = 255
)

// Errors of content tables. The key exists, but a part of its value cannot be read.
var (
	ErrContentUnavailable = errors.New("content unavailable: a node that may have part of the value is unreachable; try again when it is back")
	ErrContentLost        = errors.New("content lost: part of the value is on no node; put the value again, or restore a backup with --merge")
)

// ContentStore is a Store with content tables: eventual tables whose values are cut into chunks,
// each stored on TableOptions.Copies nodes.
//
// Put, Get, Value and Update handle values of up to MaxValueBytes. A read of several keys loads that
// much in all, and gives only Entry.Content for the rest. Expire, Persist and resolving a conflict
// verify every chunk of the value. A condition is checked both before and after an upload.
type ContentStore interface {
	// PutFrom reads a value to its end and writes it, with the options and errors of Put. If
	// reading fails, the key is unchanged. Only a content table takes more than MaxValueBytes.
	PutFrom(ctx context.Context, table, key string, value io.Reader, opts ...WriteOption) (Written, error)
	// OpenValue opens the current value of a key in any table but a bag. The caller must close the
	// reader. ctx also applies to its reads, which may fail with ErrContentUnavailable or
	// ErrContentLost. The reader never mixes two values, and is not safe for concurrent use.
	OpenValue(ctx context.Context, table, key string) (io.ReadSeekCloser, error)
	// ContentStatus describes the chunk store of each member, sorted by name. The result is empty
	// if the cluster has never had a content table.
	ContentStatus(ctx context.Context) ([]ContentStatus, error)
	// CheckContent finds the keys of a content table whose chunks lack copies. It compares the sizes of
	// the copies, and does not read them; see [ContentVerifier].
	CheckContent(ctx context.Context, table string) (ContentCheck, error)
}

// SiblingOpener is a ContentStore that can read each version of a key, so that a person can look at
// the siblings of a file before choosing one.
type SiblingOpener interface {
	// OpenSibling is OpenValue for the version of a key of a content table that has this Version.Dot.
	// It fails with ErrNotFound if that version is a delete or has been replaced, and with
	// ErrUnsupported in other tables, whose entries have the values of all siblings.
	OpenSibling(ctx context.Context, table, key, dot string) (io.ReadSeekCloser, error)
}

// ContentVerifier is a ContentStore that can verify the bytes of all copies on demand.
type ContentVerifier interface {
	// VerifyContent is CheckContent, but counts a copy only if its node has read it and found the right
	// hash. The nodes then repair the bad copies. It takes as long as reading the table from their disks.
	VerifyContent(ctx context.Context, table string) (ContentCheck, error)
}

// ForceForgetter is a Store whose Forget fails with ErrContentUnavailable while the member may have the
// last copy of a value of a content table.
type ForceForgetter interface {
	// ForceForget is Forget without that check. It accepts the loss of such values.
	ForceForget(ctx context.Context, member string) error
}

// WithContentType stores a media type such as "image/png" with a value of a content table. PutFrom
// fails with ErrUnsupported in other tables, and with ErrBadOption if the type is malformed.
// In a batch, use KV.ContentType.
//
// The type is stored in a canonical spelling, and "application/octet-stream" means none. A put
// replaces it together with the value. Expire, Update, Modify and picking a sibling keep it.
func WithContentType(mediaType string) WriteOption {
	return func(o *WriteOptions) { o.ContentType = mediaType }
}

// ContentOf describes the value behind a reader from OpenValue or OpenSibling. It returns nil unless the
// value is in a content table.
func ContentOf(opened io.Reader) *Content {
	if r, ok := opened.(interface{ Content() *Content }); ok {
		return r.Content()
	}
	return nil
}

// Content identifies a value of a content table.
type Content struct {
	// Hash is the value's SHA-256 in lower-case hexadecimal, or its HMAC-SHA-256 if the nodes have
	// a content key.
	Hash string `json:"hash"`
	Size int64  `json:"size"`
	// Type is the media type that the value was written with, or empty.
	Type string `json:"type,omitempty"`
}

// MediaType returns c.Type, or "" if c is nil.
func (c *Content) MediaType() string {
	if c == nil {
		return ""
	}
	return c.Type
}

// ContentStatus describes the chunk store of one node.
type ContentStatus struct {
	Name string `json:"name"`
	// Slots is the node's range of slots, or "none". If it is empty, hashing with Weight decides
	// which chunks the node holds.
	Slots  string `json:"slots,omitempty"`
	Weight int    `json:"weight,omitempty"`
	// Error says why the node's chunks cannot be used, or why the fields below are unknown.
	Error  string `json:"error,omitempty"`
	Chunks int    `json:"chunks"`
	Bytes  int64  `json:"bytes"`
	// MaxBytes is the store's limit, or 0 if only the disk limits it.
	MaxBytes int64 `json:"max_bytes,omitempty"`
	// Full reports that the store had no room for the last chunk.
	Full bool `json:"full,omitempty"`
	// GarbageBytes is the size of the chunks that had no reference at the last scan.
	GarbageBytes int64 `json:"garbage_bytes"`
	// Missing counts the chunks that the node should hold and lacks. If it cannot store a chunk, and
	// another node has a copy in its place, that chunk does not count.
	Missing int `json:"missing"`
	// Unplaced counts the chunks whose slot no member holds.
	Unplaced int `json:"unplaced,omitempty"`
	// SoleHolder reports that some chunks have no other holder.
	SoleHolder bool `json:"sole_holder,omitempty"`
	// Repairing reports that the members or tables have changed since the last complete repair, so
	// that Missing may be too low.
	Repairing bool `json:"repairing,omitempty"`
	// Collected is when the last complete garbage collection ended. It is zero if there was none
	// since the node started. CollectionError says why the last one was abandoned, if it was.
	Collected       time.Time `json:"collected,omitzero"`
	CollectionError string    `json:"collection_error,omitempty"`
	// BlockedBy names the members that prevent a collection, because they are down or not ready.
	BlockedBy []string `json:"blocked_by,omitempty"`
}

// ContentCheck is the result of CheckContent.
type ContentCheck struct {
	// Keys counts the keys that have chunks, and NumLacking those of them that lack copies.
	Keys, NumLacking int
	// Lacking lists at most 10,000 of the latter, sorted by key.
	Lacking []KeyCopies
}

// KeyCopies says how many reachable nodes have the rarest chunk of a key, and how many should.
type KeyCopies struct {
	Key            string
	Copies, Wanted int
}
