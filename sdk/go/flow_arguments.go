package stepd

import (
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"slices"
	"strconv"
	"strings"

	"stepd.invalid/stepd/internal/values"
)

// This file works on an operation's arguments as a tree of maps, slices and scalars.

// A secretName stands in a tree where the step gets the secret's value.
type secretName string

// MarshalJSON writes null, since an operation lists its secrets beside its arguments.
func (secretName) MarshalJSON() ([]byte, error) { return []byte("null"), nil }

// treeOf returns nil unless the text is JSON. Numbers keep their digits.
func treeOf(text []byte) (tree any) {
	if values.Decode(text, &tree) != nil {
		return nil
	}
	return tree
}

var pointerEscapes = strings.NewReplacer("~", "~0", "/", "~1")

// withSecrets replaces the placeholders of [Flow.Secret], and adds their JSON pointers to found.
func withSecrets(tree any, marker, pointer string, found map[string]string) any {
	switch tree := tree.(type) {
	case map[string]any:
		for name, value := range tree {
			tree[name] = withSecrets(value, marker, pointer+"/"+pointerEscapes.Replace(name), found)
		}
	case []any:
		for index, value := range tree {
			tree[index] = withSecrets(value, marker, pointer+"/"+strconv.Itoa(index), found)
		}
	case string:
		if parts := strings.Split(tree, marker); len(parts) == 3 && parts[0]+parts[2] == "" {
			found[pointer] = parts[1]
			return secretName(parts[1])
		}
	}
	return tree
}

// digestOf returns 16 hexadecimal digits. Running jobs have recorded them, so they must never
// change, and do not depend on how a release of Go writes JSON.
func digestOf(subject string, tree any) string {
	hash := sha256.New()
	writeCanonical(hash, []any{subject, tree})
	return hex.EncodeToString(hash.Sum(nil)[:8])
}

// writeCanonical leaves out null fields, so that a new pointer or slice changes no digest.
func writeCanonical(to io.Writer, tree any) {
	switch tree := tree.(type) {
	case map[string]any:
		fmt.Fprint(to, "{")
		for _, name := range slices.Sorted(maps.Keys(tree)) {
			if tree[name] != nil {
				writeCanonical(to, name)
				writeCanonical(to, tree[name])
			}
		}
		fmt.Fprint(to, "}")
	case []any:
		fmt.Fprint(to, "[")
		for _, value := range tree {
			writeCanonical(to, value)
		}
		fmt.Fprint(to, "]")
	case secretName:
		writeCanonical(to, map[string]any{"$secret": string(tree)}) // stepd records it so.
	case string:
		fmt.Fprintf(to, "\"%d:%s", len(tree), tree)
	case nil:
		fmt.Fprint(to, "null,")
	default:
		fmt.Fprintf(to, "%v,", tree)
	}
}

// withoutNewZeros returns a copy of present without the zero-valued fields that the record lacks.
func withoutNewZeros(present, recorded any) any {
	switch present := present.(type) {
	case map[string]any:
		known, _ := recorded.(map[string]any)
		kept := map[string]any{}
		for name, value := range present {
			if old, isKnown := known[name]; isKnown {
				kept[name] = withoutNewZeros(value, old)
			} else if !isZeroTree(value) {
				kept[name] = value
			}
		}
		return kept
	case []any:
		kept := slices.Clone(present)
		if known, _ := recorded.([]any); len(known) == len(kept) {
			for index := range kept {
				kept[index] = withoutNewZeros(kept[index], known[index])
			}
		}
		return kept
	}
	return present
}

func isZeroTree(tree any) bool {
	switch tree := tree.(type) {
	case map[string]any:
		return len(withoutNewZeros(tree, nil).(map[string]any)) == 0
	case []any:
		return len(tree) == 0
	}
	const zeroTime = "0001-01-01T00:00:00Z"
	return tree == nil || tree == false || tree == "" || tree == json.Number("0") || tree == zeroTime
}

// differences returns phrases such as `args.cents was 5, now 7`.
func differences(path string, recorded, present any) (found []string) {
	if digestOf("", recorded) == digestOf("", present) {
		return nil
	}
	before, wasObject := recorded.(map[string]any)
	after, isObject := present.(map[string]any)
	if !wasObject || !isObject {
		was, now := []rune(shownTree(recorded)), []rune(shownTree(present))
		same := 0
		for same < min(len(was), len(now)) && was[same] == now[same] {
			same++
		}
		return []string{fmt.Sprintf("%s was %s, now %s", path, around(was, same), around(now, same))}
	}
	names := maps.Clone(before)
	maps.Copy(names, after)
	for _, name := range slices.Sorted(maps.Keys(names)) {
		found = append(found, differences(path+"."+name, before[name], after[name])...)
	}
	return found
}

func shownTree(tree any) string {
	if name, isSecret := tree.(secretName); isSecret {
		return "the secret " + string(name)
	}
	if tree == nil {
		return "absent"
	}
	text, _ := json.Marshal(tree) // A tree has come from JSON.
	return string(text)
}

// around returns the part of a long text in which the position lies.
func around(text []rune, position int) string {
	begin := max(position-40, 0)
	end := min(begin+160, len(text))
	part := string(text[begin:end])
	if begin > 0 {
		part = "..." + part
	}
	if end < len(text) {
		part += "..."
	}
	return part
}
