package contentkind

import (
	"context"

	"github.com/kvnode/kvnode/internal/model/mediatype"
	"github.com/kvnode/kvnode/internal/model/ref"
	"github.com/kvnode/kvnode/kv"
)

// storeTyped is store for a value with a client's media type.
func (p openPut) storeTyped(ctx context.Context, value []byte, given string) ([]byte, error) {
	mediaType, err := mediatype.Normalize(given)
	if err != nil {
		return nil, err
	}
	stored, err := p.store(ctx, value)
	return ref.WithType(stored, mediaType), err
}

// commonType returns the media type of stored versions, or "" if they differ in it.
func commonType(versions []kv.Version) (common string) {
	isFirst := true
	for _, v := range versions {
		switch _, mediaType := ref.CutType(v.Value); {
		case v.Deleted:
		case isFirst:
			common, isFirst = mediaType, false
		case mediaType != common:
			return ""
		}
	}
	return common
}
