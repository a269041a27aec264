package logging

import (
	"context"
	"fmt"
	"log/slog"
	"time"

	"github.com/millrace/millrace/codec"
)

// Plain returns a logger that writes to l, with durations and values that have a String method as
// text. It omits empty values: a nil error, node 0, and a zero log id or vote. If l is nil, the
// logger writes nothing.
func Plain(l *slog.Logger) *slog.Logger {
	if l == nil {
		return slog.New(slog.DiscardHandler)
	}
	if _, done := l.Handler().(handler); done {
		return l
	}
	return slog.New(handler{l.Handler()})
}

type handler struct{ slog.Handler }

func (h handler) Handle(ctx context.Context, r slog.Record) error {
	plain := slog.NewRecord(r.Time, r.Level, r.Message, r.PC)
	r.Attrs(func(a slog.Attr) bool {
		if a, ok := attr(a); ok {
			plain.AddAttrs(a)
		}
		return true
	})
	return h.Handler.Handle(ctx, plain)
}

func (h handler) WithAttrs(attrs []slog.Attr) slog.Handler {
	plain := make([]slog.Attr, 0, len(attrs))
	for _, a := range attrs {
		if a, ok := attr(a); ok {
			plain = append(plain, a)
		}
	}
	return handler{h.Handler.WithAttrs(plain)}
}

func (h handler) WithGroup(name string) slog.Handler { return handler{h.Handler.WithGroup(name)} }

// attr returns an attribute as it is logged, or false to omit it.
func attr(a slog.Attr) (slog.Attr, bool) {
	a.Value = a.Value.Resolve()
	if a.Value.Kind() == slog.KindDuration {
		a.Value = slog.StringValue(short(a.Value.Duration()).String())
		return a, true
	}
	switch v := a.Value.Any().(type) {
	case nil:
		return a, false
	case codec.NodeID:
		return a, v != 0
	case interface{ IsZero() bool }:
		if v.IsZero() {
			return a, false
		}
	}
	if v, ok := a.Value.Any().(fmt.Stringer); ok && a.Value.Kind() == slog.KindAny {
		a.Value = slog.StringValue(v.String())
	}
	return a, true
}

// short rounds a duration to three digits, or to whole seconds above a quarter of an hour.
func short(d time.Duration) time.Duration {
	unit := time.Duration(1)
	for d.Abs()/unit >= 1000 && unit < time.Second {
		unit *= 10
	}
	return d.Round(unit)
}
