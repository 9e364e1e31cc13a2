package crdspec

import (
	"crypto/x509"
	"net/url"
	"slices"
	"strings"

	apiextensionsv1 "k8s.io/apiextensions-apiserver/pkg/apis/apiextensions/v1"
	"k8s.io/apimachinery/pkg/util/validation"
	"k8s.io/apimachinery/pkg/util/validation/field"
	"k8s.io/utils/ptr"
)

// ReviewVersion returns the first of a webhook's ConversionReview versions that Holt supports, or "".
func ReviewVersion(offered []string) string {
	for _, v := range offered {
		if v == "v1" || v == "v1beta1" {
			return v
		}
	}
	return ""
}

func checkConversion(r *report, c *apiextensionsv1.CustomResourceConversion, path *field.Path) {
	if c == nil {
		return
	}
	r.required(path.Child("strategy"), string(c.Strategy))
	r.oneOf(path.Child("strategy"), string(c.Strategy), "None", "Webhook")
	hook := ptr.Deref(c.Webhook, apiextensionsv1.WebhookConversion{})
	client := hook.ClientConfig
	offered := hook.ConversionReviewVersions
	at := path.Child("webhookClientConfig")
	switch {
	case c.Strategy != apiextensionsv1.WebhookConverter:
		if client != nil || len(offered) > 0 {
			r.add(field.Forbidden(at, "should not be set when strategy is not set to Webhook"))
		}
		return
	case client == nil:
		r.add(field.Required(at, "required when strategy is set to Webhook"))
	case (client.URL == nil) == (client.Service == nil):
		r.add(field.Required(at, "exactly one of url or service is required"))
	case client.URL != nil:
		u, err := url.Parse(*client.URL)
		if err != nil || u.Scheme != "https" || u.Host == "" || u.User != nil || u.RawQuery != "" || u.Fragment != "" {
			r.invalid(at.Child("url"), *client.URL, "must have no user, query or fragment; desired format: https://host[/path]")
		}
	default:
		s := client.Service
		at := at.Child("service")
		r.required(at.Child("name"), s.Name)
		r.required(at.Child("namespace"), s.Namespace)
		r.invalid(at.Child("port"), s.Port, validation.IsValidPortNum(int(ptr.Deref(s.Port, 443)))...)
		if p := ptr.Deref(s.Path, ""); p != "" && p[0] != '/' {
			r.invalid(at.Child("path"), p, "must start with a '/'")
		} else if len(p) > 1 {
			for segment := range strings.SplitSeq(strings.TrimSuffix(p[1:], "/"), "/") {
				r.invalid(at.Child("path"), segment, validation.IsDNS1123Subdomain(segment)...)
			}
		}
	}
	at = path.Child("conversionReviewVersions")
	if ReviewVersion(offered) == "" {
		r.invalid(at, offered, "must include at least one of v1, v1beta1")
	}
	if hasDuplicates(offered) {
		r.invalid(at, offered, "duplicate version")
	}
}

func hasBadBundle(d *apiextensionsv1.CustomResourceDefinition) bool {
	c := d.Spec.Conversion
	if c == nil || c.Webhook == nil || c.Webhook.ClientConfig == nil {
		return false
	}
	bundle := c.Webhook.ClientConfig.CABundle
	return len(bundle) > 0 && !x509.NewCertPool().AppendCertsFromPEM(bundle)
}

func hasDuplicates(names []string) bool {
	return len(slices.Compact(slices.Sorted(slices.Values(names)))) < len(names)
}
