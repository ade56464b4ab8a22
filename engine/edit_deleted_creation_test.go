package engine_test

import (
	"fmt"
	"strconv"
	"testing"
	"testing/synctest"
	"time"

	"github.com/kvnode/kvnode/engine"
	"github.com/kvnode/kvnode/kv"
)

func TestCreationThatIsDeletedAgainAddsNothingToAnother(t *testing.T) {
	for _, numEdits := range []int{0, 1, 5} {
		t.Run(strconv.Itoa(numEdits), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := openFields(t, func(*engine.Config) {}, "a", "b", "c")
				a, b := c.Node("a"), c.Node("b")
				alterCarts(t, a, kv.TableOptions{Ack: kv.AckLocal})
				c.Converge()
				isolate(c)
				c.Pass(5 * time.Second)
				for i := range numEdits + 1 {
					put(t, b, "carts", "new", fmt.Sprintf(`{"deleted":%d}`, i))
					c.Pass(time.Second)
				}
				deleteCart(t, b, "new")
				c.Pass(time.Second)
				put(t, a, "carts", "new", `{"kept":1}`)
				put(t, a, "carts", "new", `{"kept":2}`)
				heal(c)
				everywhere(t, c, "new", `{"kept":2}`)
			})
		})
	}
}
