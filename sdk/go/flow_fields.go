package stepd

import (
	"slices"

	"stepd.invalid/stepd/internal/values"
)

// This file finds fields of results and events that a deploy has renamed. A value alone cannot show
// that, since it may have fields that its type never had. So the memo has the fields of each type.

// formerFields returns the recorded fields of a source, such as a step type, if a replay reads it
// with further ones. Otherwise it records the schema's fields, and returns nil.
func (e *execution) formerFields(source string, schema *values.Schema) []string {
	if schema == nil {
		return nil
	}
	for _, field := range schema.Fields {
		known := e.notes.fields[source]
		if slices.Contains(known, field) {
			continue
		}
		if e.replay != nil && e.turn.Memo.Fields[source] != nil {
			return known
		}
		setEntry(&e.notes.fields, source, append(known, field))
		e.notes.hasNewFields = true
	}
	return nil
}

// requireSameFields parks the job if the error of [values.Schema.Renamed] is not nil.
func (e *execution) requireSameFields(what string, renamed error) {
	if renamed != nil {
		e.require(&turnFault{code: codeChanged, message: "the function cannot read " + what + ": " + renamed.Error()})
	}
}
