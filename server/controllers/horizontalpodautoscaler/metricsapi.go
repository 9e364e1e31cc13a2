package horizontalpodautoscaler

import (
	"cmp"
	"fmt"
	"net/url"
	"slices"

	autoscalingv2 "k8s.io/api/autoscaling/v2"
	corev1 "k8s.io/api/core/v1"
	apiresource "k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime/schema"
	metricsv1beta1 "k8s.io/metrics/pkg/apis/metrics/v1beta1"
)

// metricsAPI is an API group of metrics, with its versions in the order of preference.
type metricsAPI struct {
	name, group string
	versions    []string
}

var (
	resourceAPI = metricsAPI{"resource", "metrics.k8s.io", []string{"v1", "v1beta1"}}
	customAPI   = metricsAPI{"custom", "custom.metrics.k8s.io", []string{"v1beta2", "v1beta1"}}
	externalAPI = metricsAPI{"external", "external.metrics.k8s.io", []string{"v1beta1"}}
)

// metricValue has the fields that all versions of custom and external metrics share.
type metricValue struct {
	DescribedObject corev1.ObjectReference `json:"describedObject"`
	Value           apiresource.Quantity   `json:"value"`
}

// metricsClient reads the metrics of one autoscaler from other API servers. Its methods may return errPending.
type metricsClient struct {
	fetcher   *Fetcher
	round     *round
	namespace string
}

// version returns the preferred version of an API that an APIService serves.
func (c metricsClient) version(api metricsAPI) (schema.GroupVersion, bool) {
	for _, version := range api.versions {
		if gv := (schema.GroupVersion{Group: api.group, Version: version}); c.fetcher.apis.Serves(gv) {
			return gv, true
		}
	}
	return schema.GroupVersion{}, false
}

// get reads a path in the autoscaler's namespace. Validation has made sure that names are single path segments. It does not
// wait for the response, and its error wraps errPending until that has arrived.
func (c metricsClient) get(api metricsAPI, path string, query url.Values, into any) error {
	err := fmt.Errorf("no %s metrics API (%s) registered", api.name, api.group)
	if gv, ok := c.version(api); ok {
		err = c.round.read(c.fetcher, metricRequest{gv, "namespaces/" + c.namespace + "/" + path, query.Encode()}, into)
	}
	if err != nil {
		return fmt.Errorf("unable to fetch metrics from %s metrics API: %w", api.name, err)
	}
	return nil
}

// usage returns the resource metrics of the selected pods, by name.
func (c metricsClient) usage(pods string) (map[string]*metricsv1beta1.PodMetrics, error) {
	var list metricsv1beta1.PodMetricsList
	if err := c.get(resourceAPI, "pods", url.Values{"labelSelector": {pods}}, &list); err != nil {
		return nil, err
	}
	byName := map[string]*metricsv1beta1.PodMetrics{}
	for i := range list.Items {
		byName[list.Items[i].Name] = &list.Items[i]
	}
	return byName, nil
}

// custom returns a custom metric of the objects at a path such as "pods/*". selector may be empty.
func (c metricsClient) custom(objects, selector string, id autoscalingv2.MetricIdentifier) ([]metricValue, error) {
	query := url.Values{}
	if selector != "" {
		query.Set("labelSelector", selector)
	}
	return c.values(customAPI, objects+"/", query, "metricLabelSelector", id)
}

func (c metricsClient) external(id autoscalingv2.MetricIdentifier) ([]metricValue, error) {
	return c.values(externalAPI, "", url.Values{}, "labelSelector", id)
}

// values returns at least one value, or an error. The metric's selector goes into the named parameter.
func (c metricsClient) values(api metricsAPI, prefix string, query url.Values, parameter string, id autoscalingv2.MetricIdentifier) ([]metricValue, error) {
	selector, err := metav1.LabelSelectorAsSelector(cmp.Or(id.Selector, &metav1.LabelSelector{}))
	if err != nil {
		return nil, err
	}
	if !selector.Empty() {
		query.Set(parameter, selector.String())
	}
	var list struct {
		Items []metricValue `json:"items"`
	}
	err = c.get(api, prefix+id.Name, query, &list)
	switch {
	case err != nil:
		return nil, fmt.Errorf("unable to get metric %s: %w", id.Name, err)
	case len(list.Items) == 0:
		return nil, fmt.Errorf("unable to get metric %s: no metrics returned from %s metrics API", id.Name, api.name)
	case slices.ContainsFunc(list.Items, func(v metricValue) bool { return overflows(v.Value, len(list.Items)) }):
		return nil, fmt.Errorf("metric %s is too large to compute with; publish it in a larger unit", id.Name)
	}
	return list.Items, nil
}

// overflows reports whether n such values may exceed an int64 of thousandths.
func overflows(q apiresource.Quantity, n int) bool {
	total := q.AsApproximateFloat64() * float64(n)
	return max(total, -total) > 9e15
}
