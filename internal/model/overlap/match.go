package overlap

import "slices"

const (
	// maxItems bounds the lines of a text and the elements of an array that are matched.
	maxItems = 1 << 18
	// maxMatchDepth bounds the recursion of match.
	maxMatchDepth = 8
	unmatched     = -1
)

// match returns for each item of a the index of the same item in b, or unmatched. The indexes ascend.
// Items that occur once in both lists divide them, as in Bram Cohen's diff.
func match(a, b []uint64) []int {
	m := matcher{a: a, b: b, out: slices.Repeat([]int{unmatched}, len(a))}
	m.between(pair{0, 0}, pair{len(a), len(b)}, maxMatchDepth)
	return m.out
}

// Match is match for other packages. An item that b lacks gets a negative index.
func Match(a, b []uint64) []int { return match(a, b) }

// pair is an index into each of two lists.
type pair struct{ a, b int }

type matcher struct {
	a, b []uint64
	out  []int
}

func (m *matcher) between(from, to pair, depth int) {
	for ; from.a < to.a && from.b < to.b && m.a[from.a] == m.b[from.b]; from = (pair{from.a + 1, from.b + 1}) {
		m.out[from.a] = from.b
	}
	for ; from.a < to.a && from.b < to.b && m.a[to.a-1] == m.b[to.b-1]; to = (pair{to.a - 1, to.b - 1}) {
		m.out[to.a-1] = to.b - 1
	}
	if depth == 0 || from.a == to.a || from.b == to.b {
		return
	}
	anchors := longestAscending(m.uniquePairs(from, to))
	for _, p := range anchors {
		m.between(from, p, depth-1)
		m.out[p.a], from = p.b, pair{p.a + 1, p.b + 1}
	}
	if len(anchors) > 0 {
		m.between(from, to, depth-1)
	}
}

// uniquePairs returns the items that occur once in both ranges, in the order of a.
func (m *matcher) uniquePairs(from, to pair) (pairs []pair) {
	inA, inB := indexOfUnique(m.a[from.a:to.a]), indexOfUnique(m.b[from.b:to.b])
	for i, item := range m.a[from.a:to.a] {
		if j, ok := inB[item]; ok && j != unmatched && inA[item] == i {
			pairs = append(pairs, pair{from.a + i, from.b + j})
		}
	}
	return pairs
}

// indexOfUnique maps each item to its index, or to unmatched if it is repeated.
func indexOfUnique(items []uint64) map[uint64]int {
	index := make(map[uint64]int, len(items))
	for i, item := range items {
		if _, isRepeated := index[item]; isRepeated {
			i = unmatched
		}
		index[item] = i
	}
	return index
}

// longestAscending returns a longest subsequence in which b ascends.
func longestAscending(pairs []pair) []pair {
	var tails []int // for each length, the index of the pair that ends the best subsequence
	before := make([]int, len(pairs))
	for i, p := range pairs {
		n, _ := slices.BinarySearchFunc(tails, p.b, func(tail, b int) int { return pairs[tail].b - b })
		if n > 0 {
			before[i] = tails[n-1]
		}
		if n == len(tails) {
			tails = append(tails, i)
		}
		tails[n] = i
	}
	out := make([]pair, len(tails))
	for n := range slices.Backward(tails) {
		if out[n] = pairs[tails[n]]; n > 0 {
			tails[n-1] = before[tails[n]]
		}
	}
	return out
}

// unmatchedAround returns the range of unmatched items around one of a, and the corresponding range of b,
// which has the given length.
func unmatchedAround(matches []int, index, length int) (from, to pair) {
	from, to = pair{index, 0}, pair{index, length}
	for from.a > 0 && matches[from.a-1] == unmatched {
		from.a--
	}
	for to.a < len(matches) && matches[to.a] == unmatched {
		to.a++
	}
	if from.a > 0 {
		from.b = matches[from.a-1] + 1
	}
	if to.a < len(matches) {
		to.b = matches[to.a]
	}
	return from, to
}
