package values

import (
	"bytes"
	"cmp"
	"encoding"
	"encoding/json"
	jsonv2 "encoding/json/v2"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"
	"time"
)

// A Schema is the JSON Schema of what encoding/json reads and writes for a Go type.
type Schema struct {
	Types      []string           `json:"type,omitempty"`
	Format     string             `json:"format,omitempty"`
	Properties map[string]*Schema `json:"properties,omitempty"`
	Required   []string           `json:"required,omitempty"`
	Additional any                `json:"additionalProperties,omitempty"` // false or a *Schema
	Items      *Schema            `json:"items,omitempty"`

	// Fields has the paths of all fields in the type, such as ".items.sku". Only the root has them.
	Fields []string `json:"-"`
	path   string

	// A type that contains itself is any value for stepd, but Check follows this.
	outer    *Schema
	nullable bool
}

// SchemaOf fails for a type that has no JSON. In a closed schema, structs allow no unknown fields.
func SchemaOf(t reflect.Type, closed bool) (*Schema, error) {
	d := &deriver{closed: closed, open: map[reflect.Type]*Schema{}}
	s, err := d.schema(t, t.String())
	if err == nil {
		s.Fields = d.fields
	}
	return s, err
}

type deriver struct {
	closed  bool
	isState bool                     // No field is required, and none may be hidden.
	open    map[reflect.Type]*Schema // These types enclose the current one.
	field   string                   // This is the path of the current field in the JSON.
	fields  []string
}

func implements[I any](t reflect.Type) bool {
	return reflect.PointerTo(t).Implements(reflect.TypeFor[I]())
}

func isText(t reflect.Type) bool {
	return implements[encoding.TextMarshaler](t) || implements[encoding.TextAppender](t) ||
		implements[encoding.TextUnmarshaler](t)
}

func hasOwnJSON(t reflect.Type) bool {
	return implements[json.Marshaler](t) || implements[jsonv2.MarshalerTo](t) ||
		implements[json.Unmarshaler](t) || implements[jsonv2.UnmarshalerFrom](t)
}

func isInteger(t reflect.Type) bool { return t.Kind() >= reflect.Int && t.Kind() <= reflect.Uintptr }

func (d *deriver) schema(t reflect.Type, path string) (s *Schema, err error) {
	if outer := d.open[t]; outer != nil {
		return &Schema{outer: outer}, nil
	}
	s = &Schema{path: d.field}
	d.open[t] = s
	defer delete(d.open, t)
	switch kind := t.Kind(); {
	case t == reflect.TypeFor[time.Time]():
		s.Types, s.Format = []string{"string"}, "date-time"
	case t == reflect.TypeFor[json.Number]():
		s.Types = []string{"number"}
	case kind == reflect.Interface || hasOwnJSON(t):
	case !isText(t) && (kind == reflect.Float32 || kind == reflect.Float64):
		s.Types = []string{"number"}
	case kind == reflect.String || isText(t):
		s.Types = []string{"string"}
	case kind == reflect.Bool:
		s.Types = []string{"boolean"}
	case isInteger(t):
		s.Types = []string{"integer"}
	case kind == reflect.Pointer:
		target, err := d.schema(t.Elem(), path)
		if err != nil {
			return nil, err
		}
		*s = *target
		if s.nullable = true; len(s.Types) > 0 && !slices.Contains(s.Types, "null") {
			s.Types = append(slices.Clone(s.Types), "null")
		}
	case kind == reflect.Slice && t.Elem().Kind() == reflect.Uint8 && !isText(t.Elem()):
		s.Types = []string{"string", "null"}
	case kind == reflect.Slice || kind == reflect.Array:
		s.Types = []string{"array", "null"}
		s.Items, err = d.schema(t.Elem(), path+"[]")
	case kind == reflect.Map && (t.Key().Kind() == reflect.String || isInteger(t.Key()) || isText(t.Key())):
		s.Types = []string{"object", "null"}
		s.Additional, err = d.schema(t.Elem(), path+"[]")
	case kind == reflect.Struct:
		err = d.object(s, t, path)
	default:
		err = fmt.Errorf(`%s is a %s, which has no JSON: change its type, or tag it with json:"-"`, path, t)
	}
	return s, err
}

func (d *deriver) object(s *Schema, t reflect.Type, path string) (err error) {
	s.Types, s.Properties = []string{"object"}, map[string]*Schema{}
	if d.closed {
		s.Additional = false
	}
	fields := fieldsOf(t, field{}, nil)
	if slices.ContainsFunc(fields, field.isFallback) {
		s.Additional, fields = nil, slices.DeleteFunc(fields, field.isFallback)
	}
	for at, f := range fields {
		// As in encoding/json, the field of the lowest rank hides the others, and a tie hides all.
		isRival := func(o field) bool { return o.name == f.name && o.rank <= f.rank }
		if slices.ContainsFunc(fields[:at], isRival) || slices.ContainsFunc(fields[at+1:], isRival) {
			if d.isState {
				return fmt.Errorf("%s has two fields named %q, so JSON would lose one: rename it", path, f.name)
			}
			continue
		}
		d.field = s.path + "." + f.name
		d.fields = append(d.fields, d.field)
		own, err := d.schema(f.Type, path+"."+f.Name)
		if err != nil {
			return err
		}
		if f.isQuoted && len(own.Types) > 0 && own.Types[0] != "object" && own.Types[0] != "array" {
			own.Types[0] = "string"
		}
		s.Properties[f.name] = own
		if !f.isOptional && !d.isState {
			s.Required = append(s.Required, f.name)
		}
	}
	return nil
}

type field struct {
	reflect.StructField
	name                 string
	rank                 int
	isOptional, isQuoted bool
}

// isFallback reports a map or raw JSON that holds all the fields that its struct does not name.
func (f field) isFallback() bool { return f.Tag.Get("json") == ",embed" }

// fieldsOf lists the fields of a struct, with those of its embedded structs.
func fieldsOf(t reflect.Type, parent field, enclosing []reflect.Type) (fields []field) {
	if slices.Contains(enclosing, t) {
		return nil
	}
	for at := range t.NumField() {
		f := field{StructField: t.Field(at), rank: 2 * len(enclosing)}
		tag := strings.Split(f.Tag.Get("json"), ",")
		target := f.Type
		if target.Kind() == reflect.Pointer {
			target = target.Elem()
		}
		f.name, f.isQuoted = cmp.Or(tag[0], f.Name), slices.Contains(tag[1:], "string")
		f.isOptional = parent.isOptional || target != f.Type ||
			slices.Contains(tag[1:], "omitempty") || slices.Contains(tag[1:], "omitzero")
		if tag[0] == "" {
			f.rank++
		}
		embedsStruct := (f.Anonymous || f.IsExported() && slices.Contains(tag[1:], "embed")) &&
			target.Kind() == reflect.Struct
		switch {
		case f.Tag.Get("json") == "-":
		case embedsStruct && tag[0] == "":
			fields = append(fields, fieldsOf(target, f, append(enclosing, t))...)
		case embedsStruct || f.IsExported():
			fields = append(fields, f)
		}
	}
	return fields
}

// Check finds wrong types, and missing and unknown fields. Its error quotes no value, because a
// value may be a secret.
func (s *Schema) Check(text []byte, name string) error {
	var value any
	if err := Decode(text, &value); err != nil {
		return err
	}
	if why := s.mismatch(value); why != "" {
		return fmt.Errorf("%s%s", name, why)
	}
	return nil
}

// mismatch returns the path of the first wrong value and what is wrong with it, or "".
func (s *Schema) mismatch(value any) string {
	if s.outer != nil && !(value == nil && s.nullable) {
		return s.outer.mismatch(value)
	}
	kind := typeOf(value)
	fits := slices.Contains(s.Types, kind) || (kind == "integer" && slices.Contains(s.Types, "number"))
	if len(s.Types) == 0 {
		return ""
	} else if !fits {
		return fmt.Sprintf(" has the type %s, not %s", kind, s.Types[0])
	}
	switch value := value.(type) {
	case []any:
		for at, item := range value {
			if why := s.Items.mismatch(item); why != "" {
				return fmt.Sprintf("[%d]%s", at, why)
			}
		}
	case map[string]any:
		for _, name := range s.Required {
			if _, isThere := value[name]; !isThere {
				return "." + name + " is missing"
			}
		}
		other, _ := s.Additional.(*Schema)
		for _, name := range slices.Sorted(maps.Keys(value)) {
			if own := cmp.Or(s.Properties[name], other); own != nil {
				if why := own.mismatch(value[name]); why != "" {
					return "." + name + why
				}
			} else if s.Additional == false {
				return "." + name + " is unknown"
			}
		}
	}
	return ""
}

func typeOf(value any) string {
	switch value := value.(type) {
	case nil:
		return "null"
	case bool:
		return "boolean"
	case string:
		return "string"
	case []any:
		return "array"
	case json.Number:
		if bytes.ContainsAny(asInteger([]byte(value)), ".eE") {
			return "number"
		}
		return "integer"
	}
	return "object"
}
