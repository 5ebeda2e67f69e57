package stepd

import (
	"bytes"
	"encoding/json"
	"encoding/json/jsontext"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"stepd.invalid/stepd/internal/values"
)

// A Reference stands in a step's arguments, or in another template of a [Job], for a value that
// stepd fills in. Only the program can make one: a map that looks like one is refused.
type Reference struct {
	key      string
	value    any
	fallback []any
}

// Ref is the value at a JSON pointer such as "/steps/charge/output". With one fallback, it is that
// if nothing is there.
func Ref(pointer string, fallback ...any) Reference { return Reference{"$ref", pointer, fallback} }

// Secret is the secret of this name, which stepd reads at each call of the step and never records.
func Secret(name string) Reference { return Reference{key: "$secret", value: name} }

// CEL is the value of an expression, such as "args.cents * 2".
func CEL(expression string) Reference { return Reference{key: "$cel", value: expression} }

// Text is a string with expressions inserted, such as "Bearer ${secret.bank}".
func Text(template string) Reference { return Reference{key: "$text", value: template} }

// Literal is the value as it is, even where it looks like a reference. Use it for data from outside.
func Literal(value any) Reference { return Reference{key: "$literal", value: value} }

// MarshalJSON writes a form that only a [Job] turns into the job format.
func (r Reference) MarshalJSON() ([]byte, error) {
	if r.key == "" || len(r.fallback) > 1 {
		return nil, fmt.Errorf("a reference must come from Ref or its like, with at most one fallback")
	}
	fields := map[string]any{r.key + values.Mark: r.value}
	for _, fallback := range r.fallback {
		fields["$default"] = fallback
	}
	return values.EncodeMarked(fields)
}

// A place says what stepd makes of a part of a job.
type place int

const (
	inSetting place = iota
	inStep
	inTemplate
	inData
)

func placeOf(field jsonField) place {
	switch field.name {
	case "steps", "race", "else", "catch", "finally", "compensate":
		return inStep
	case "args", "output", "tags", "initial", "fail":
		return inTemplate
	case "for_each":
		if field.text[0] != '"' {
			return inTemplate
		}
	}
	return inSetting
}

// encodeJob returns the job as stepd must get it: only the program's references are references.
// The job's args are data, unless a schedule submits it.
func encodeJob(fields map[string]any, isScheduled bool) (json.RawMessage, error) {
	text, err := values.EncodeMarked(fields)
	if err != nil {
		return nil, newError(ErrRefused, "not_json", "the value cannot be sent as JSON: %w", err)
	} else if !hasDollar(text) {
		return text, nil
	}
	stated, isStated := fields["expressions"].(bool)
	isOn := stated || fields["workflow"] != nil || (isScheduled && !isStated)
	if !isOn && !isStated && (bytes.Contains(text, []byte("$cel"+values.Mark)) ||
		bytes.Contains(text, []byte("$text"+values.Mark))) {
		fields = maps.Clone(fields)
		fields["expressions"] = true
		return encodeJob(fields, isScheduled)
	}
	parts := fieldsOf(text)
	for at, field := range parts {
		e := escaper{isOn: isOn || (isScheduled && (field.name == "args" || field.name == "tags"))}
		e.isOff = isStated && !e.isOn
		where := placeOf(field)
		if field.name == "args" && !isScheduled {
			where = inData
		}
		if parts[at].text = e.visit(field.text, "/"+field.name, where); e.err != nil {
			return nil, e.err
		}
	}
	return joined('{', parts), nil
}

// A json.RawMessage keeps the escapes of whoever has written it.
func hasDollar(text []byte) bool {
	return bytes.IndexByte(text, '$') >= 0 || bytes.Contains(text, []byte(`\u0024`))
}

// An escaper walks through the JSON of one field of a job, and keeps its order and its digits.
type escaper struct {
	isOn, isOff bool     // Neither holds for a job that says nothing about expressions, and has none.
	variables   []string // The job's loops have named these with "as".
	err         error
}

func (e *escaper) visit(text []byte, pointer string, where place) []byte {
	if e.err != nil || !hasDollar(text) {
		return text
	} else if text[0] == '"' {
		if e.isOn && where == inTemplate && e.hasPlaceholder(stringIn(text)) {
			return asLiteral(text)
		}
		return text
	}
	fields := fieldsOf(text)
	at := slices.IndexFunc(fields, func(f jsonField) bool { return strings.HasSuffix(f.name, values.Mark) })
	if at >= 0 {
		fields[at].name = strings.TrimSuffix(fields[at].name, values.Mark)
		e.accept(fields[at].name, pointer, where)
	}
	isWrapped := at < 0 && where != inData && e.needsLiteral(fields, pointer)
	for _, field := range fields {
		if where == inStep && field.name == "as" {
			e.variables = append(e.variables, stringIn(field.text))
		}
	}
	for index, field := range fields {
		inner := where
		if isWrapped || index == at {
			inner = inData
		} else if where == inStep && text[0] == '{' {
			inner = placeOf(field)
		}
		fields[index].text = e.visit(field.text, pointer+"/"+pointerEscapes.Replace(field.name), inner)
	}
	if isWrapped {
		return asLiteral(text)
	}
	return joined(text[0], fields)
}

func (e *escaper) accept(key, pointer string, where place) {
	if where == inData {
		e.refuse("%s %s", pointer, values.ErrReference)
	} else if e.isOff && (key == "$cel" || key == "$text") {
		e.refuse("%s is an expression, but the job has expressions: false; remove that", pointer)
	}
}

// needsLiteral reports whether stepd would interpret or refuse a plain object. It refuses one that
// may be meant so.
func (e *escaper) needsLiteral(fields []jsonField, pointer string) (isSpecial bool) {
	for _, field := range fields {
		key, isText := field.name, field.text[0] == '"'
		isSource := key == "$cel" || key == "$text"
		takesText := key == "$secret" || (isSource && !e.isOff)
		if (key == "$ref" && isText && strings.HasPrefix(stringIn(field.text)+"/", "/")) ||
			(len(fields) == 1 && (key == "$literal" || (takesText && isText))) {
			e.refuse("%s is a plain object with %s: write stepd.%s(...), or wrap data from outside in "+
				"stepd.Literal(...)", pointer, key, referenceFunctions[key])
		}
		isSpecial = isSpecial || key == "$ref" || key == "$literal" || (isSource && e.isOn)
	}
	return isSpecial
}

func (e *escaper) refuse(format string, args ...any) {
	e.err = newError(ErrRefused, "bad_reference", format, args...)
}

var (
	referenceFunctions = map[string]string{"$ref": "Ref", "$secret": "Secret", "$cel": "CEL",
		"$text": "Text", "$literal": "Literal"}
	placeholder = regexp.MustCompile(`\$\{[${ ]*(\w*)`)
	// stepd passes other placeholders on, such as a shell's ${HOME}.
	jobVariables = strings.Fields("args steps job tenant now secret item index previous error output " +
		"outcome execute_key scheduled_at previous_at previous_run_at")
)

func (e *escaper) hasPlaceholder(text string) bool {
	return slices.ContainsFunc(placeholder.FindAllStringSubmatch(text, -1), func(found []string) bool {
		return slices.Contains(jobVariables, found[1]) || slices.Contains(e.variables, found[1])
	})
}

func asLiteral(text []byte) []byte { return fmt.Appendf(nil, `{"$literal":%s}`, text) }

// A jsonField is a field of an object, or an item of an array under its index.
type jsonField struct {
	name string
	text []byte
}

// fieldsOf takes an object or an array that the encoder has written.
func fieldsOf(text []byte) (fields []jsonField) {
	decoder := jsontext.NewDecoder(bytes.NewBuffer(text), jsontext.AllowDuplicateNames(true),
		jsontext.AllowInvalidUTF8(true))
	decoder.ReadToken()
	for {
		name := strconv.Itoa(len(fields))
		if text[0] == '{' {
			key, _ := decoder.ReadValue()
			name = stringIn(key)
		}
		value, err := decoder.ReadValue()
		if err != nil {
			return fields
		}
		fields = append(fields, jsonField{name, value.Clone()})
	}
}

func joined(opening byte, fields []jsonField) []byte {
	text := []byte{opening}
	for at, field := range fields {
		if at > 0 {
			text = append(text, ',')
		}
		if opening == '{' {
			text, _ = jsontext.AppendQuote(text, field.name)
			text = append(text, ':')
		}
		text = append(text, field.text...)
	}
	return append(text, map[byte]byte{'{': '}', '[': ']'}[opening])
}

func stringIn(text []byte) string {
	unquoted, _ := jsontext.AppendUnquote(nil, text)
	return string(unquoted)
}
