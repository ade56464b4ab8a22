package pluginlimits

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"

	"github.com/kvnode/kvnode/internal/base/format/input"
	"github.com/kvnode/kvnode/internal/base/format/strictjson"
	"github.com/kvnode/kvnode/kv"
)

// ManifestFile is the file that makes a folder a project.
const ManifestFile = "kvnode.json"

// Manifest is the content of ManifestFile.
type Manifest struct {
	Name          string `json:"name"`
	Lang          string `json:"lang"`
	Source        string `json:"source"`
	MaxValueBytes *int   `json:"max_value_bytes,omitempty"`
	Limits        Limits `json:"limits,omitzero"`
}

// ReadManifest reads the manifest in a folder. Of its values, it checks only MaxValueBytes.
func ReadManifest(dir string) (Manifest, error) {
	var m Manifest
	raw, err := os.ReadFile(filepath.Join(dir, ManifestFile))
	if err != nil {
		return m, err
	}
	text, err := input.Document(raw)
	if err == nil {
		err = strictjson.Decode(text, &m)
	}
	if err == nil && m.MaxValueBytes != nil {
		err = checkMaxValue(*m.MaxValueBytes)
	}
	if err != nil {
		return m, fmt.Errorf("%s: %w", ManifestFile, err)
	}
	return m, nil
}

// Declared returns what the project's module is to declare. A project of an earlier release has no largest value, and
// its tables keep accepting values of any size, also after its limits are raised.
func (m Manifest) Declared() Declared {
	d := Declared{Limits: m.Limits}
	if m.MaxValueBytes != nil {
		d.MaxValueBytes = *m.MaxValueBytes
	}
	return d
}

// Encode returns the text of the file.
func (m Manifest) Encode() []byte {
	text, _ := json.MarshalIndent(m, "", "  ") // numbers and strings always encode
	return append(text, '\n')
}

func checkMaxValue(bytes int) error {
	if bytes < MinValueBytes || bytes > kv.MaxValueBytes {
		return fmt.Errorf("max_value_bytes is %d: use %d to %d", bytes, MinValueBytes, kv.MaxValueBytes)
	}
	return nil
}
