package engine

import (
	"encoding/binary"
	"fmt"

	"github.com/zeebo/xxh3"

	"github.com/kvnode/kvnode/engine/replica"
	"github.com/kvnode/kvnode/kv/backend"
)

// A tag names the versions that stand at a key: backend.TagVersion, a replica.Standing, and a hash of both with (table, epoch, key). It is equal at all nodes for as
// long as the versions are. It is compared with what stands, and covers nothing, so that whoever makes one up harms nobody.
const tagCheck = 8

// appendTag writes a tag into b, which is empty.
func appendTag(b []byte, t *table, key string, current replica.VersionTag) []byte {
	b = append(append(b, backend.TagVersion), current...)
	return binary.BigEndian.AppendUint64(b, checkTag(t, key, b))
}

func checkTag(t *table, key string, body []byte) uint64 {
	return xxh3.HashSeed(body, tokenBinding(t, key))
}

func readTag(t *table, key string, tag []byte) (replica.VersionTag, error) {
	if len(tag) < 1+tagCheck || tag[0] != backend.TagVersion {
		return "", fmt.Errorf("%w (not a tag)", ErrBadContext)
	}
	body, check := tag[:len(tag)-tagCheck], tag[len(tag)-tagCheck:]
	if binary.BigEndian.Uint64(check) != checkTag(t, key, body) {
		return "", fmt.Errorf("%w (it was read from another key or table)", ErrBadContext)
	}
	current, err := replica.ParseVersionTag(body[1:])
	if err != nil {
		return "", fmt.Errorf("%w (%w)", ErrBadContext, err)
	}
	return current, nil
}
