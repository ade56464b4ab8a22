package kinds_test

import (
	"errors"
	"testing"

	"github.com/kvnode/kvnode/internal/model/kinds"
	"github.com/kvnode/kvnode/kv"
)

func TestOnlyPlainThreeWayTablesCanBeWrittenOffline(t *testing.T) {
	if err := kinds.CheckOffline(kv.TableOptions{Storage: kv.OnDisk}, kv.MergeThreeWay, "t"); err != nil {
		t.Errorf("a three-way table: %v", err)
	}
	if err := kinds.CheckOffline(kv.TableOptions{}, kv.MergeSiblings, "t"); !errors.Is(err, kv.ErrUnsupported) {
		t.Errorf("a table that merges siblings: %v", err)
	}
	for _, o := range []kv.TableOptions{{Local: true}, {Owned: "10s"}, {Order: kv.HomeOrder}, {Consistency: kv.Strong}, {Type: kv.Redis}} {
		if err := kinds.CheckOffline(o, kv.MergeThreeWay, "t"); !errors.Is(err, kv.ErrUnsupported) {
			t.Errorf("%+v: %v", o, err)
		}
	}
}
