package object

import "context"

type progressKey struct{}

// WithProgress returns a context with which a copy calls progress for each blob that it writes, and DeleteMany
// for each batch.
func WithProgress(ctx context.Context, progress func()) context.Context {
	return context.WithValue(ctx, progressKey{}, progress)
}

func recordProgress(ctx context.Context) {
	if progress, ok := ctx.Value(progressKey{}).(func()); ok {
		progress()
	}
}
