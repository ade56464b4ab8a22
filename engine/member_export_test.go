package engine

import (
	"slices"

	"github.com/kvnode/kvnode/engine/internal/catalogue"

	"github.com/kvnode/kvnode/engine/internal/replica"
	"github.com/kvnode/kvnode/kv"
)

// SetListedLevel changes the level that the catalogue has for a member that is down.
func SetListedLevel(e *Engine, member kv.Member, level kv.Release) {
	sh, rec := e.shared, catalogue.Release{Actor: member.Incarnation, Release: level}
	_, events, err := sh.putCatalogue(catalogue.KeyRelease+member.Name, sh.codec.Encode(rec), sh.stamp())
	sh.reportWritten(events, err)
}

// RemoveDropRecord leaves a dropped table's tombstones as version 0.1.0 has stored them, without a catalogue.Drop.
func RemoveDropRecord(e *Engine, table string) error {
	sh, key := e.shared, catalogue.KeyTable+table
	_, err := sh.changeCatalogue([]string{key}, func(r *replica.Replica) error {
		tombstones := slices.DeleteFunc(slices.Clone(r.Get(key)), func(v replica.Version) bool {
			_, err := decode[catalogue.Drop](sh.codec, v.Value)
			return err == nil
		})
		_, err := r.Write(replica.Write{Key: key, Value: tombstones[0].Value, Now: sh.stamp()})
		for _, v := range tombstones {
			r.AddSibling(key, replica.Version{Stamp: v.Stamp, Value: v.Value})
		}
		return err
	})
	return err
}
