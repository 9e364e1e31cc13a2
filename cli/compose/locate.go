package compose

import (
	"cmp"
	"path"
	"slices"
	"strconv"
	"strings"

	"github.com/compose-spec/compose-go/v2/format"
	"github.com/compose-spec/compose-go/v2/types"
	"go.yaml.in/yaml/v3"
)

// match is the place in a source file that comes closest to a key of the merged files.
type match struct {
	position
	node  *yaml.Node
	depth int // the number of steps that were found
}

// locate searches the files in the order in which they override each other.
func (all *sources) locate(steps []step) match {
	best := match{position: position{file: all.main}}
	for _, s := range slices.Backward(all.layers) {
		all.improve(&best, s, steps, map[*yaml.Node]bool{})
	}
	return best
}

// improve replaces best by a deeper match in a file, or in the services that the file extends.
func (all *sources) improve(best *match, s *source, steps []step, followed map[*yaml.Node]bool) {
	for _, document := range slices.Backward(s.documents) {
		if m := all.descend(s, document, steps); m.depth > best.depth {
			*best = m
		}
		if len(steps) < 3 || steps[0].name != "services" {
			continue
		}
		extends := child(child(child(document, "services"), steps[1].name), "extends")
		if extends != nil && !followed[extends] {
			followed[extends] = true
			inBase := slices.Clone(steps)
			inBase[1].name = all.text(cmp.Or(child(extends, "service"), extends))
			all.improve(best, cmp.Or(all.files[all.pathIn(s, child(extends, "file"))], s), inBase, followed)
		}
	}
}

func (all *sources) descend(s *source, document *yaml.Node, steps []step) match {
	m := match{node: document}
	parent := ""
	for _, next := range steps {
		e := lookup(m.node, next.name)
		if m.node.Kind == yaml.SequenceNode {
			for i, item := range items(m.node) {
				matchesIndex := !next.isItem && next.name == strconv.Itoa(i)
				if slices.Contains(all.itemIDs(parent, item), next.name) || matchesIndex {
					e = entry{item, item}
				}
			}
		}
		if e.key == nil {
			break
		}
		m = match{position{s.path, e.key.Line}, e.value, m.depth + 1}
		parent = next.name
	}
	return m
}

// itemIDs identifies an item of a list by its content, because merging changes the indexes. A range of ports has several IDs.
func (all *sources) itemIDs(list string, item *yaml.Node) (ids []string) {
	if item.Kind == yaml.MappingNode {
		return []string{longFormID(list, func(name string) string { return all.text(child(item, name)) })}
	}
	text := cmp.Or(all.text(item), item.Value)
	switch list {
	case "ports":
		// An invalid port has no IDs. checkShortForm reports invalid ports and volumes.
		ports, _ := types.ParsePortConfig(text)
		for _, p := range ports {
			ids = append(ids, portID(p))
		}
		return ids
	case "volumes":
		v, _ := format.ParseVolume(text)
		return []string{path.Clean(v.Target)}
	case "env_file", "label_file":
		return []string{path.Base(text)}
	}
	name, _, _ := strings.Cut(text, "=")
	host, _, _ := strings.Cut(text, ":")
	return []string{text, name, host}
}

func longFormID(list string, field func(name string) string) string {
	switch list {
	case "ports":
		return strings.Join([]string{field("host_ip"), field("published"), field("target"), cmp.Or(field("protocol"), "tcp")}, " ")
	case "volumes":
		return path.Clean(field("target"))
	case "env_file":
		return path.Base(field("path"))
	}
	return field("source")
}

func portID(p types.ServicePortConfig) string {
	return strings.Join([]string{p.HostIP, p.Published, strconv.Itoa(int(p.Target)), p.Protocol}, " ")
}

type entry struct{ key, value *yaml.Node }

// entries lists a mapping's own keys, and then the keys that << adds to them.
func entries(n *yaml.Node) (all []entry) {
	if n == nil || n.Kind != yaml.MappingNode {
		return nil
	}
	var merged []entry
	for pair := range slices.Chunk(n.Content, 2) {
		value := cmp.Or(pair[1].Alias, pair[1])
		if pair[0].Tag != "!!merge" {
			all = append(all, entry{cmp.Or(pair[0].Alias, pair[0]), value})
			continue
		}
		for _, base := range items(value) {
			merged = append(merged, entries(base)...)
		}
	}
	seen := map[string]bool{}
	return slices.DeleteFunc(append(all, merged...), func(e entry) bool {
		overridden := seen[e.key.Value]
		seen[e.key.Value] = true
		return overridden
	})
}

func lookup(n *yaml.Node, name string) entry {
	for _, e := range entries(n) {
		if e.key.Value == name {
			return e
		}
	}
	return entry{}
}

func child(n *yaml.Node, name string) *yaml.Node { return lookup(n, name).value }

// items lists a sequence. Any other node counts as a list of itself.
func items(n *yaml.Node) (all []*yaml.Node) {
	if n == nil {
		return nil
	}
	if n.Kind != yaml.SequenceNode {
		return []*yaml.Node{n}
	}
	for _, item := range n.Content {
		all = append(all, cmp.Or(item.Alias, item))
	}
	return all
}
