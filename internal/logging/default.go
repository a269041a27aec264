package logging

import (
	"context"
	"log/slog"
)

// Default returns a handler that follows [slog.SetDefault]. The first default handler writes through
// package log, which a later default turns into records of level Info.
func Default() slog.Handler { return following(func(h slog.Handler) slog.Handler { return h }) }

// following adds attributes and groups to the default handler of the moment.
type following func(slog.Handler) slog.Handler

func (following) Enabled(ctx context.Context, level slog.Level) bool {
	return slog.Default().Enabled(ctx, level)
}

func (f following) Handle(ctx context.Context, r slog.Record) error {
	return f(slog.Default().Handler()).Handle(ctx, r)
}

func (f following) WithAttrs(attrs []slog.Attr) slog.Handler {
	return following(func(h slog.Handler) slog.Handler { return f(h).WithAttrs(attrs) })
}

func (f following) WithGroup(name string) slog.Handler {
	return following(func(h slog.Handler) slog.Handler { return f(h).WithGroup(name) })
}
