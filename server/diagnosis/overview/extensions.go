package overview

import (
	"context"
	"fmt"
	"strings"
	"sync"

	registrationv1 "k8s.io/api/admissionregistration/v1"
	corev1 "k8s.io/api/core/v1"
	apiextensionsv1 "k8s.io/apiextensions-apiserver/pkg/apis/apiextensions/v1"
	apiregistrationv1 "k8s.io/kube-aggregator/pkg/apis/apiregistration/v1"
	"k8s.io/utils/ptr"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/holtapi"
	"github.com/holt-project/holt/server/kinds"
	"github.com/holt-project/holt/server/transport/serviceclient"
)

// parallelChecks bounds the webhook servers that a report connects to at once.
const parallelChecks = 32

// Webhooks connects to webhooks as admission and conversion do.
type Webhooks interface {
	Check(context.Context, serviceclient.Target) error
}

// webhook is an admission webhook or a conversion webhook.
type webhook struct {
	object, name, effect string
	severity             holtapi.Severity
	server               webhookServer
}

// webhookServer is what a connection depends on. Many webhooks share one server.
type webhookServer struct {
	url, caBundle string
	service       serviceclient.Service
}

func (s webhookServer) target() serviceclient.Target {
	t := serviceclient.Target{URL: s.url, CABundle: []byte(s.caBundle)}
	if s.service.Name != "" {
		t.Service = &s.service
	}
	return t
}

func admissionWebhooks(v fsm.View) (all []webhook) {
	for _, kind := range []string{"mutatingwebhookconfiguration", "validatingwebhookconfiguration"} {
		for o := range v.List(kind+"s."+registrationv1.GroupName, "") {
			for _, h := range kinds.AdmissionWebhooks(o.Value) {
				c := h.ClientConfig
				w := webhook{kind + "/" + o.Name, "the webhook " + h.Name, "writes that match its rules will fail", holtapi.SeverityError,
					webhookServer{url: ptr.Deref(c.URL, ""), caBundle: string(c.CABundle)}}
				if s := c.Service; s != nil {
					w.server.service = serviceclient.Service{Namespace: s.Namespace, Name: s.Name, Port: ptr.Deref(s.Port, 0)}
				}
				if ptr.Deref(h.FailurePolicy, registrationv1.Fail) == registrationv1.Ignore {
					w.effect = "writes skip it"
					w.severity = holtapi.SeverityWarning
				}
				if len(h.Rules) > 0 {
					all = append(all, w)
				}
			}
		}
	}
	return all
}

func conversionWebhooks(v fsm.View) (all []webhook) {
	for d := range list[*apiextensionsv1.CustomResourceDefinition](v, kinds.Definitions) {
		conversion := d.Spec.Conversion
		if conversion == nil || conversion.Webhook == nil || conversion.Webhook.ClientConfig == nil || len(d.Spec.Versions) < 2 {
			continue
		}
		c := conversion.Webhook.ClientConfig
		w := webhook{"customresourcedefinition/" + d.Name, "its conversion webhook", "requests fail unless they use the stored version", holtapi.SeverityError,
			webhookServer{url: ptr.Deref(c.URL, ""), caBundle: string(c.CABundle)}}
		if s := c.Service; s != nil {
			w.server.service = serviceclient.Service{Namespace: s.Namespace, Name: s.Name, Port: ptr.Deref(s.Port, 0)}
		}
		all = append(all, w)
	}
	return all
}

// checkWebhooks connects to each server once. A timeout is only a warning, because a write waits longer than a report. Each
// failed connection is added to r as a problem of every webhook that uses that server.
func checkWebhooks(r *Result, in Input) {
	all := append(admissionWebhooks(in.View), conversionWebhooks(in.View)...)
	type result struct {
		err  error
		late bool
	}
	results := map[webhookServer]*result{}
	semaphore := make(chan struct{}, parallelChecks)
	var wg sync.WaitGroup
	for _, w := range all {
		if results[w.server] != nil {
			continue
		}
		res := new(result)
		results[w.server] = res
		semaphore <- struct{}{}
		wg.Go(func() {
			res.err = in.Webhooks.Check(in.ctx, w.server.target())
			res.late = in.ctx.Err() != nil
			<-semaphore
		})
	}
	wg.Wait()
	for _, w := range all {
		res := results[w.server]
		r.Extensions.Add(res.err == nil)
		if res.err == nil {
			continue
		}
		command := serverCommand(in.View, w.object, w.server.service.Namespace, w.server.service.Name)
		if res.late {
			r.add(holtapi.SeverityWarning, "", w.object, fmt.Sprintf("%s did not respond within %s; if this persists, %s", w.name, connectTimeout, w.effect), command)
		} else {
			r.add(w.severity, "", w.object, fmt.Sprintf("%s cannot be reached, so %s: %v", w.name, w.effect, res.err), command)
		}
	}
}

// checkAPIServices reports the condition that the aggregator's checks have set.
func checkAPIServices(r *Result, in Input) {
	for s := range list[*apiregistrationv1.APIService](in.View, "apiservices."+apiregistrationv1.GroupName) {
		if s.Spec.Service == nil {
			continue
		}
		available := apiregistrationv1.APIServiceCondition{Message: "it has not been checked yet"}
		for _, c := range s.Status.Conditions {
			if c.Type == apiregistrationv1.Available {
				available = c
			}
		}
		r.Extensions.Add(available.Status == apiregistrationv1.ConditionTrue)
		if available.Status != apiregistrationv1.ConditionTrue {
			object := "apiservice/" + s.Name
			r.add(holtapi.SeverityError, "", object, holtapi.Joined("is not available, so requests for its group fail", available.Message),
				serverCommand(in.View, object, s.Spec.Service.Namespace, s.Spec.Service.Name))
		}
	}
}

// serverCommand leads to an extension's Service, or else to the object that names the missing server.
func serverCommand(v fsm.View, object, namespace, service string) string {
	if get[*corev1.Service](v, "services", namespace, service) != nil {
		return holtapi.InNamespace("holt why service/"+service, namespace)
	}
	if strings.HasPrefix(object, "customresourcedefinition/") {
		return "kubectl describe " + object + "   # start its server, or fix spec.conversion; deleting the CRD would delete all of its objects"
	}
	return "kubectl describe " + object + "   # start its server, or delete the object if you uninstalled that server"
}
