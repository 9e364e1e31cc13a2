package debug

import (
	"bufio"
	"bytes"
	"context"
	"fmt"
	"io"
	"regexp"
	"slices"
	"strings"

	"github.com/holt-project/holt/internal/client"
)

var (
	// nameLabels have names of objects, or numbers.
	nameLabels = []string{"le", "quantile", "code", "status", "name", "namespace", "pod", "container", "service", "ingress", "node"}
	// wordLabels can come from a request, so their values must be known words.
	wordLabels = []string{"verb", "method", "group", "version", "resource", "subresource", "scope", "component", "result", "reason",
		"type", "protocol", "direction", "operation", "request_kind", "priority_level", "flow_schema", "rejected"}
)

// addMetrics adds the metrics at path to the bundle. b.add lists a failure in missing.txt.
func addMetrics(ctx context.Context, b *bundle, c *client.Client, name, path string) {
	b.add(ctx, "metrics/"+name+".txt", func(ctx context.Context, w io.Writer) error {
		metrics, err := c.Fetch(ctx, path)
		if err != nil {
			return err
		}
		return copyMetrics(b.filter, w, bytes.NewReader(metrics))
	})
}

// copyMetrics copies the samples of Prometheus' text format, with the values of the allowed labels.
func copyMetrics(f *filter, w io.Writer, r io.Reader) error {
	sample := regexp.MustCompile(`^([\w:]+)(\{.*\})? ([0-9.e+-]+|NaN|[+-]Inf)( \d+)?$`)
	label := regexp.MustCompile(`(\w+)="((?:[^"\\]|\\.)*)"`)
	lines := bufio.NewScanner(r)
	for lines.Scan() {
		parts := sample.FindStringSubmatch(lines.Text())
		if parts == nil {
			continue
		}
		var labels []string
		for _, l := range label.FindAllStringSubmatch(parts[2], -1) {
			value := omitted
			if l[2] == "" || slices.Contains(nameLabels, l[1]) {
				value = f.value(l[2])
			} else if slices.Contains(wordLabels, l[1]) {
				value = f.word(l[2])
			}
			labels = append(labels, fmt.Sprintf("%s=%q", l[1], value))
		}
		if _, err := fmt.Fprintf(w, "%s{%s} %s\n", parts[1], strings.Join(labels, ","), parts[3]); err != nil {
			return err
		}
	}
	return lines.Err()
}
