package httpwire

import "github.com/kvnode/kvnode/kv"

// ContentStatusJSON is the list of chunk stores.
type ContentStatusJSON struct {
	Nodes []kv.ContentStatus `json:"nodes"`
}

// ContentCheckJSON is a kv.ContentCheck in JSON.
type ContentCheckJSON struct {
	Keys       int             `json:"keys"`
	NumLacking int             `json:"num_lacking"`
	Lacking    []keyCopiesJSON `json:"lacking"`
}

type keyCopiesJSON struct {
	KeyJSON

	Copies int `json:"copies"`
	Wanted int `json:"wanted"`
}

// NewContentCheckJSON encodes the result of a check.
func NewContentCheckJSON(c kv.ContentCheck) ContentCheckJSON {
	j := ContentCheckJSON{Keys: c.Keys, NumLacking: c.NumLacking, Lacking: make([]keyCopiesJSON, len(c.Lacking))}
	for i, k := range c.Lacking {
		j.Lacking[i] = keyCopiesJSON{KeyJSON: NewKeyJSON(k.Key), Copies: k.Copies, Wanted: k.Wanted}
	}
	return j
}

// Check converts j to a kv.ContentCheck.
func (j ContentCheckJSON) Check() (kv.ContentCheck, error) {
	lacking, err := DecodeEach("lacking", j.Lacking, func(k keyCopiesJSON) (kv.KeyCopies, error) {
		key, err := k.DecodeKey()
		return kv.KeyCopies{Key: key, Copies: k.Copies, Wanted: k.Wanted}, err
	})
	return kv.ContentCheck{Keys: j.Keys, NumLacking: j.NumLacking, Lacking: lacking}, err
}
