package sim

import "context"

// RunDocuments plays only the part of a history that has indexes, bags and transforms.
func RunDocuments(ctx context.Context, o Options) (Report, error) {
	report := Report{Counts: map[string]int{}}
	err := report.addDocuments(context.WithoutCancel(ctx), o)
	return report, err
}

// RunRestores plays only the part of a history that has restores.
func RunRestores(ctx context.Context, o Options) (Report, error) {
	report := Report{Counts: map[string]int{}}
	err := report.addRestores(context.WithoutCancel(ctx), o)
	return report, err
}

// RunShards plays only the part of a history that has sharded tables.
func RunShards(ctx context.Context, o Options) (Report, error) {
	report := Report{Counts: map[string]int{}}
	err := report.addShards(context.WithoutCancel(ctx), o)
	return report, err
}
