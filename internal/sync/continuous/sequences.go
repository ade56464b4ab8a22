package continuous

import (
	"context"
	"iter"
)

// prefetch yields the result of fetch for each input in order, and runs up to numTransfers calls at once.
func prefetch[In, Out any](ctx context.Context, inputs iter.Seq[In], fetch func(context.Context, In) (Out, error)) iter.Seq2[Out, error] {
	type result struct {
		out Out
		err error
	}
	return func(yield func(Out, error) bool) {
		ctx, cancel := context.WithCancel(ctx)
		var running []chan result
		next := func() (Out, error) {
			r := <-running[0]
			running = running[1:]
			return r.out, r.err
		}
		defer func() {
			cancel()
			for _, done := range running {
				<-done
			}
		}()
		for in := range inputs {
			done := make(chan result, 1)
			running = append(running, done)
			go func() {
				out, err := fetch(ctx, in)
				done <- result{out, err}
			}()
			if len(running) == numTransfers && !yield(next()) {
				return
			}
		}
		for wantsMore := true; wantsMore && len(running) > 0; {
			wantsMore = yield(next())
		}
	}
}

// each visits a sequence up to the first error.
func each[T any](all iter.Seq2[T, error], visit func(T) error) error {
	for v, err := range all {
		if err == nil {
			err = visit(v)
		}
		if err != nil {
			return err
		}
	}
	return nil
}
