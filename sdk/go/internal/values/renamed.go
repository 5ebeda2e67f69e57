package values

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
)

// Renamed returns an error if a stored object has a field that its struct has lost, and lacks one
// that the struct has gained. The decoder would drop that value, and leave a zero in its place.
//
// The list former has the [Schema.Fields] of the type for which the value was stored. If it is nil,
// each unknown field counts as lost, and each absent one as gained.
func (s *Schema) Renamed(text []byte, name string, former []string) error {
	var value any
	if Decode(text, &value) != nil {
		return nil
	}
	if lost, gained := s.renamed(value, former); lost != "" {
		return fmt.Errorf("%s is not in the type, and %s is not in the stored value; if the field was "+
			"renamed, keep the old one beside the new one until the running jobs have ended", name+lost, name+gained)
	}
	return nil
}

// renamed returns the paths of the first such pair of fields, or else two empty strings.
func (s *Schema) renamed(value any, former []string) (lost, gained string) {
	if s == nil {
		return "", ""
	}
	s = cmp.Or(s.outer, s)
	switch value := value.(type) {
	case []any:
		for at, item := range value {
			if lost, gained := s.Items.renamed(item, former); lost != "" {
				return fmt.Sprint("[", at, "]", lost), fmt.Sprint("[", at, "]", gained)
			}
		}
	case map[string]any:
		stored, known := slices.Sorted(maps.Keys(value)), slices.Sorted(maps.Keys(s.Properties))
		other, _ := s.Additional.(*Schema)
		for _, name := range stored {
			if lost, gained := cmp.Or(s.Properties[name], other).renamed(value[name], former); lost != "" {
				return "." + name + lost, "." + name + gained
			}
			if lost == "" && value[name] != nil && !hasName(known, name) &&
				(former == nil || hasName(former, s.path+"."+name)) {
				lost = "." + name
			}
		}
		for _, name := range known {
			if lost != "" && !hasName(stored, name) && !hasName(former, s.path+"."+name) {
				return lost, "." + name
			}
		}
	}
	return "", ""
}

// hasName ignores case, as the decoder does.
func hasName(names []string, name string) bool {
	return slices.ContainsFunc(names, func(each string) bool { return strings.EqualFold(each, name) })
}
