package values

import (
	"encoding/json"
	"encoding/json/jsontext"
	"errors"
	"net/netip"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"
)

type base struct {
	ID     int64 `json:"id,string"`
	Hidden bool  `json:"name"`
}

type node struct {
	Next     *node
	Children []node `json:",omitempty"`
	Weight   float64
}

type everything struct {
	base
	Name    string         `json:"name"`
	At      time.Time      `json:"at"`
	Address netip.Addr     `json:"address"`
	Bytes   []byte         `json:"bytes"`
	Counts  map[int]uint64 `json:"counts"`
	Raw     json.RawMessage
	Tree    *node  `json:"tree"`
	Skipped func() `json:"-"`
}

func TestTheSchemaFitsWhatEncodingJSONWrites(t *testing.T) {
	schema, err := SchemaOf(reflect.TypeFor[everything](), true)
	if err != nil {
		t.Fatal(err)
	}
	for _, value := range []everything{{}, {Bytes: []byte{1}, Counts: map[int]uint64{1: 1 << 63},
		Raw: []byte(`[1]`), Tree: &node{Next: &node{}, Children: []node{{Weight: 0.5}}}}} {
		text, _ := Encode(value)
		if err := schema.Check(text, "args"); err != nil {
			t.Errorf("%s: %v", text, err)
		}
	}
	if want := []string{"id", "name", "at", "address", "bytes", "counts", "Raw"}; !reflect.DeepEqual(schema.Required, want) {
		t.Errorf("it requires %v", schema.Required)
	}
}

type streamed struct{}

func (streamed) MarshalJSONTo(to *jsontext.Encoder) error { return to.WriteToken(jsontext.Int(1)) }

type appended struct{}

func (appended) AppendText(text []byte) ([]byte, error) { return append(text, 'a'), nil }

func TestTheSchemaFitsStreamingMarshalersAndTheTagEmbed(t *testing.T) {
	type value struct {
		Streamed streamed
		Appended appended
		Number   json.Number
		Node     node           `json:",embed"`
		Others   map[string]int `json:",embed"`
	}
	schema, _ := SchemaOf(reflect.TypeFor[value](), true)

	text, err := Encode(value{Others: map[string]int{"other": 1}})

	if err := errors.Join(err, schema.Check(text, "args")); err != nil {
		t.Errorf("%s: %v", text, err)
	}
	if !slices.Equal(schema.Required, []string{"Streamed", "Appended", "Number", "Weight"}) {
		t.Errorf("it requires %v", schema.Required)
	}
	if types := schema.Properties["Number"].Types; !slices.Equal(types, []string{"number"}) {
		t.Errorf("a json.Number has the types %v", types)
	}
}

func TestCheckNamesTheWrongValueAlsoInARecursiveType(t *testing.T) {
	schema, _ := SchemaOf(reflect.TypeFor[node](), true)
	for text, want := range map[string]string{
		`{"Weight": 1, "Next": {"Weight": 1, "Next": {}}}`: "args.Next.Next.Weight is missing",
		`{"Weight": 1, "Children": [{"Weight": "1"}]}`:     "args.Children[0].Weight has the type string, not number",
		`{"Weight": 1, "weight": 2}`:                       "args.weight is unknown",
		`{"Weight": null}`:                                 "args.Weight has the type null, not number",
	} {
		if err := schema.Check([]byte(text), "args"); err == nil || err.Error() != want {
			t.Errorf("%s: %v", text, err)
		}
	}
}

func TestAnIntegerAcceptsAWholeNumberInAnyNotation(t *testing.T) {
	type order struct {
		Cents, Count, ID int64
		Note             string
	}
	schema, _ := SchemaOf(reflect.TypeFor[order](), true)
	var got order
	text := []byte(`{"Cents": 2.5E2, "Count": 2.0, "ID": 9007199254740993, "Note": "2.0"}`)
	err := errors.Join(schema.Check(text, "args"), Decode(text, &got))
	if err != nil || got != (order{250, 2, 9007199254740993, "2.0"}) {
		t.Errorf("%v: %v", got, err)
	}
	for _, inexact := range []string{"2.5", "9007199254740993.0"} {
		if Decode([]byte(inexact), &got.ID) == nil {
			t.Errorf("%s has become %d", inexact, got.ID)
		}
	}
}

func TestRenamedNamesBothFieldsAlsoInARecursiveType(t *testing.T) {
	schema, _ := SchemaOf(reflect.TypeFor[node](), false)
	former := []string{".Next", ".Children", ".Mass"}

	err := schema.Renamed([]byte(`{"Weight": 1, "Children": [{"Mass": 1}]}`), "output", former)

	if err == nil || !strings.Contains(err.Error(), "output.Children[0].Mass is not in the type, "+
		"and output.Children[0].Weight is not in the stored value") {
		t.Error(err)
	}
	for _, harmless := range []string{`{"Extra": 1}`, `{"Mass": null}`, `{"Mass": 1, "weight": 1}`} {
		if err := schema.Renamed([]byte(harmless), "output", former); err != nil {
			t.Error(err)
		}
	}
}
