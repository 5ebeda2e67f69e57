package stepd

import (
	"context"
	"log/slog"
	"math"
	"slices"
	"strings"

	"stepd.invalid/stepd/internal/link"
)

const (
	textBytesMax = 8 << 10
	logFieldsMax = 64
)

// shortened repairs and cuts text for people, which must never fail a call.
func shortened(text string) string {
	text = strings.ToValidUTF8(text, "\uFFFD")
	return strings.ToValidUTF8(text[:min(len(text), textBytesMax)], "")
}

// A jobLog is the handler of [Call.Log]. A group becomes a prefix of its attributes' keys.
type jobLog struct {
	call   *Call
	prefix string
	attrs  []slog.Attr
}

func (h jobLog) Enabled(context.Context, slog.Level) bool { return true }

func (h jobLog) WithGroup(name string) slog.Handler {
	h.prefix += name + "."
	return h
}

func (h jobLog) WithAttrs(attrs []slog.Attr) slog.Handler {
	h.attrs = flatten(slices.Clip(h.attrs), h.prefix, attrs...)
	return h
}

func (h jobLog) Handle(ctx context.Context, record slog.Record) error {
	attrs := slices.Clip(h.attrs)
	for attr := range record.Attrs {
		attrs = flatten(attrs, h.prefix, attr)
	}
	fields := map[string]any{}
	for _, attr := range attrs[:min(len(attrs), logFieldsMax)] {
		fields[shortened(attr.Key)] = logValue(attr.Value)
	}
	levels := []string{"debug", "info", "warning", "error"}
	level := levels[min(max(record.Level-slog.LevelDebug, 0)/4, 3)]
	h.call.link.Log(link.Fields{"level": level, "message": shortened(record.Message), "fields": fields})

	local := h.call.worker.config.Logger.Handler()
	if h.call.link.HasSecrets || !local.Enabled(ctx, record.Level) { // Only stepd can hide secrets.
		return nil
	}
	record = slog.NewRecord(record.Time, record.Level, record.Message, record.PC)
	record.AddAttrs(append(h.call.logAttrs(), attrs...)...)
	return local.Handle(ctx, record)
}

// logAttrs name the call in the worker's own log.
func (c *Call) logAttrs() []slog.Attr {
	return []slog.Attr{slog.String("step_type", c.StepType), slog.String("job", c.Job),
		slog.String("step", c.Step), slog.Int("attempt", c.Attempt)}
}

func flatten(flat []slog.Attr, prefix string, attrs ...slog.Attr) []slog.Attr {
	for _, attr := range attrs {
		switch value := attr.Value.Resolve(); {
		case value.Kind() == slog.KindGroup && attr.Key == "":
			flat = flatten(flat, prefix, value.Group()...)
		case value.Kind() == slog.KindGroup:
			flat = flatten(flat, prefix+attr.Key+".", value.Group()...)
		case attr.Key != "":
			flat = append(flat, slog.Attr{Key: prefix + attr.Key, Value: value})
		}
	}
	return flat
}

func logValue(value slog.Value) any {
	switch kind := value.Kind(); {
	case kind == slog.KindBool, kind == slog.KindInt64, kind == slog.KindUint64,
		kind == slog.KindFloat64 && math.Abs(value.Float64()) < 1<<53:
		return value.Any()
	}
	return shortened(value.String())
}
