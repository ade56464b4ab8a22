package sim

import (
	"bytes"
	"slices"

	"github.com/kvnode/kvnode/engine"
	"github.com/kvnode/kvnode/engine/internal/replica"
	"github.com/kvnode/kvnode/internal/base/format/patch"
)

const (
	countPatchDamaged = "patch damaged"
	// damageChance is the share of the frames with a recent patch in which that is damaged.
	damageChance = 0.03
	// maxChecksums limits the recent documents whose patches the network recognizes.
	maxChecksums = 8
)

// usesPatches reports whether all documents of the history are large, as they are in every other one.
func (w *world) usesPatches() bool { return w.options.Edits && w.options.Seed/4%2 == 0 }

// patchedPadding makes a document large enough for patches in frames, and in a quarter of those histories also on disk.
func (w *world) patchedPadding() int {
	if w.options.Seed/8%4 == 0 {
		return replica.LargeObjectBytes
	}
	return 2 * patch.MinBytes
}

// noteDocument lets the network find the patches of a document by its checksum.
func (net *network) noteDocument(value []byte) {
	if len(value) >= patch.MinBytes {
		sum := patch.XXH3.Of(value)
		net.checksums = append(net.checksums[max(0, len(net.checksums)+1-maxChecksums):], sum[:])
	}
}

// maybeDamaged returns a frame of mutations with one bit flipped in a patch: in its checksum, or in its first bytes after that.
func (net *network) maybeDamaged(payload []byte) []byte {
	if len(net.checksums) == 0 || net.w.faultsStopped || engine.FrameName(payload) != "mutations" {
		return payload
	}
	for _, sum := range net.checksums {
		if at := bytes.Index(payload, sum); at >= 0 && net.w.chance(damageChance) {
			const stepBytes = 3 // no patch has fewer after its checksum
			net.w.counts[countPatchDamaged]++
			payload = slices.Clone(payload)
			payload[at+net.w.rand.IntN(len(sum)+stepBytes)] ^= 1 << net.w.rand.IntN(8)
			break
		}
	}
	return payload
}
