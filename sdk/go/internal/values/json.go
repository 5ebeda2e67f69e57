// Package values converts between Go values and JSON, and derives JSON Schemas from Go types.
package values

import (
	"bytes"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"regexp"
	"strconv"
	"unicode/utf8"
)

// Mark ends the key of a reference that the program has made. It is random, so no data has it.
var Mark = rand.Text()

// ErrReference is the error of a reference in a value that is only data.
var ErrReference = errors.New("has a reference where stepd takes only data, so it would arrive as " +
	"text: pass the value itself, or move the reference into the Args of a JobStep, outside any literal")

// Encode is json.Marshal without escapes for HTML. A panic in a MarshalJSON becomes an error.
func Encode(value any) (json.RawMessage, error) {
	text, err := EncodeMarked(value)
	if bytes.IndexByte(text, '$') >= 0 && bytes.Contains(text, []byte(Mark)) {
		return nil, fmt.Errorf("it %w", ErrReference)
	}
	return text, err
}

// EncodeMarked is Encode for a value that may contain references.
func EncodeMarked(value any) (text json.RawMessage, err error) {
	defer func() {
		if cause := recover(); cause != nil {
			text, err = nil, fmt.Errorf("encoding a %T has panicked: %v", value, cause)
		}
	}()
	var buffer bytes.Buffer
	encoder := json.NewEncoder(&buffer)
	encoder.SetEscapeHTML(false)
	if err := encoder.Encode(value); err != nil {
		return nil, err
	}
	if !utf8.Valid(buffer.Bytes()) {
		return nil, errors.New("its raw JSON is not valid UTF-8")
	}
	return buffer.Bytes()[:buffer.Len()-1], nil
}

// Decode is json.Unmarshal, but a number in an interface becomes a json.Number, which keeps 64 bits,
// and an integer accepts 2.0, as in JSON Schema. Empty text leaves the target as it is.
func Decode(text []byte, target any) error {
	if len(text) == 0 {
		return nil
	}
	decode := func(text []byte) error {
		decoder := json.NewDecoder(bytes.NewReader(text))
		decoder.UseNumber()
		return decoder.Decode(target)
	}
	err := decode(text)
	if errors.As(err, new(*json.UnmarshalTypeError)) {
		return decode(jsonToken.ReplaceAllFunc(text, asInteger))
	}
	return err
}

// asInteger rewrites a number such as 2.0 or 2E0, unless it is so large that it may have been rounded.
func asInteger(token []byte) []byte {
	number, err := strconv.ParseFloat(string(token), 64)
	if err != nil || number != math.Trunc(number) || math.Abs(number) >= 1<<53 {
		return token
	}
	return strconv.AppendInt(nil, int64(number), 10)
}

var (
	jsonToken = regexp.MustCompile(`"(?:[^"\\]|\\.)*"|[\[\]{}]|-?\d[\d.eE+-]*`)
	// The last alternative is a surrogate without its partner.
	jsonEscape = regexp.MustCompile(`(?i)\\ud[89ab]..\\ud[c-f]..|\\[^u]|\\ud[89a-f]`)
)

// Acceptable finds valid JSON that stepd would refuse, for values that it sees only after a commit.
func Acceptable(text []byte, depthMax int) error {
	depth := 0
	for _, token := range jsonToken.FindAll(text, -1) {
		switch token[0] {
		case '[', '{':
			if depth++; depth > depthMax {
				return fmt.Errorf("it nests deeper than %d levels", depthMax)
			}
		case ']', '}':
			depth--
		case '"':
			for _, escape := range jsonEscape.FindAll(token, -1) {
				if len(escape) == len(`\ud8`) {
					return errors.New("a string has half of a surrogate pair")
				}
			}
		default:
			_, signed := strconv.ParseInt(string(token), 10, 64)
			_, unsigned := strconv.ParseUint(string(token), 10, 64)
			if signed != nil && unsigned != nil && !bytes.ContainsAny(token, ".eE") {
				return fmt.Errorf("the integer %s exceeds 64 bits: send it as a string", token)
			}
		}
	}
	return nil
}
