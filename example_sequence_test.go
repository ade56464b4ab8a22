package kvnode_test

import (
	"context"
	"fmt"
	"log"
	"slices"
	"strconv"
	"sync"

	"github.com/kvnode/kvnode"
)

// nextNumber returns a number that is unique as long as the nodes are connected.
func nextNumber(ctx context.Context, node *kvnode.Node) (next int64, err error) {
	_, err = node.Update(ctx, "sequences", "invoice", func(e kvnode.Entry) ([]byte, error) {
		last, err := e.Number() // 0 while the key is absent
		next = last + 1
		return strconv.AppendInt(nil, next, 10), err
	})
	return next, err
}

// Two nodes hand out sequence numbers at the same time. During a split both sides would hand out
// the same ones; afterwards the handler max continues the sequence from the higher one.
func Example_sequenceNumber() {
	ctx := context.Background()
	lab, err := kvnode.OpenLab(ctx, []string{"a", "b"}, nil)
	if err != nil {
		log.Fatal(err)
	}
	defer func() { _ = lab.Close(ctx) }()
	if _, err := lab.Node("a").CreateTable(ctx, "sequences", kvnode.TableOptions{Handler: "max"}); err != nil {
		log.Fatal(err)
	}

	numbers := make([]int64, 400)
	var clients sync.WaitGroup
	for name, own := range map[string][]int64{"a": numbers[:200], "b": numbers[200:]} {
		clients.Go(func() {
			for i := range own {
				n, err := nextNumber(ctx, lab.Node(name))
				if err != nil {
					log.Fatal(err)
				}
				own[i] = n
			}
		})
	}
	clients.Wait()

	slices.Sort(numbers)
	numbers = slices.Compact(numbers)
	fmt.Println(len(numbers), "different numbers, from", numbers[0], "to", numbers[len(numbers)-1])
	// Output: 400 different numbers, from 1 to 400
}
