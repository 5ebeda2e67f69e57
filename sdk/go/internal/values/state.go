package values

import (
	"encoding"
	"encoding/json"
	"encoding/json/jsontext"
	jsonv2 "encoding/json/v2"
	"fmt"
	"reflect"
)

// StateSchemaOf returns the schema of an instance's state, which is closed and requires no field.
// It fails for a type that would not come back from JSON as it was.
func StateSchemaOf(t reflect.Type) (*Schema, error) {
	if t.Kind() != reflect.Struct {
		return nil, fmt.Errorf("%s is not a struct: make it a field of one", t)
	}
	if err := lossOf(t, t.String(), map[reflect.Type]bool{}); err != nil {
		return nil, err
	}
	return (&deriver{closed: true, isState: true, open: map[reflect.Type]*Schema{}}).schema(t, t.String())
}

// EncodeState refuses a string that is not valid UTF-8, in which Encode would replace bytes.
func EncodeState(state any) (json.RawMessage, error) {
	return jsonv2.Marshal(state, json.DefaultOptionsV1(), jsontext.EscapeForHTML(false), jsontext.AllowInvalidUTF8(false))
}

// convertsItself reports whether the type's own methods both write and read it.
func convertsItself(t reflect.Type) bool {
	writes := implements[json.Marshaler](t) || implements[jsonv2.MarshalerTo](t) ||
		implements[encoding.TextMarshaler](t) || implements[encoding.TextAppender](t)
	return writes && (implements[json.Unmarshaler](t) || implements[jsonv2.UnmarshalerFrom](t) ||
		implements[encoding.TextUnmarshaler](t))
}

// lossOf names the first part of the type whose data JSON would lose.
func lossOf(t reflect.Type, path string, seen map[reflect.Type]bool) error {
	if seen[t] {
		return nil
	}
	seen[t] = true
	switch kind := t.Kind(); {
	case kind == reflect.Struct:
		return lossOfFields(t, path, seen)
	case convertsItself(t):
	case kind == reflect.Interface:
		return fmt.Errorf("%s is an interface, so JSON would lose its type: use a concrete type or json.RawMessage", path)
	case kind == reflect.Pointer:
		return lossOf(t.Elem(), path, seen)
	case kind == reflect.Slice || kind == reflect.Array || kind == reflect.Map:
		return lossOf(t.Elem(), path+"[]", seen)
	}
	return nil
}

func lossOfFields(t reflect.Type, path string, seen map[reflect.Type]bool) (err error) {
	for f := range t.Fields() {
		target, path := f.Type, path+"."+f.Name
		if target.Kind() == reflect.Pointer {
			target = target.Elem()
		}
		switch {
		case f.Anonymous && t.NumField() > 1 && (hasOwnJSON(target) || isText(target)):
			err = fmt.Errorf("%s is embedded and has its own JSON, which would hide the other fields: give it a name", path)
		case convertsItself(t) || f.Name == "_" || f.Type.Size() == 0:
		case !f.IsExported() && !(f.Anonymous && f.Type.Kind() == reflect.Struct):
			err = fmt.Errorf("%s is not exported, so JSON would lose it: export it, or keep it outside the state", path)
		case f.Tag.Get("json") == "-":
			err = fmt.Errorf(`%s is tagged json:"-", so JSON would lose it: remove the tag, or keep it outside the state`, path)
		default:
			err = lossOf(f.Type, path, seen)
		}
		if err != nil {
			return err
		}
	}
	return nil
}
