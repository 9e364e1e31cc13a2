package kinds

import (
	"fmt"
	"time"

	"k8s.io/apimachinery/pkg/api/validate/content"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/util/validation"
	"k8s.io/apimachinery/pkg/util/validation/field"
	apiregistrationv1 "k8s.io/kube-aggregator/pkg/apis/apiregistration/v1"

	"github.com/holt-project/holt/fsm"
)

// APIServices is the name under which the store keeps APIServices.
const APIServices = "apiservices.apiregistration.k8s.io"

func apiService() *Kind {
	gvk := apiregistrationv1.SchemeGroupVersion.WithKind("APIService")
	newBody := func() fsm.Value { return &apiregistrationv1.APIService{} }
	return &Kind{
		GVK:      gvk,
		Resource: "apiservices", Singular: "apiservice", Categories: []string{"api-extensions"},
		RequiresResourceVersion: true,
		New:                     newBody,
		NewList:                 func() runtime.Object { return &apiregistrationv1.APIServiceList{} },
		Default: func(obj fsm.Value) {
			apiregistrationv1.SetObjectDefaults_APIService(obj.(*apiregistrationv1.APIService))
		},
		Prepare: preparer[*apiregistrationv1.APIService]{
			spec:       func(s *apiregistrationv1.APIService) any { return &s.Spec },
			initStatus: func(s *apiregistrationv1.APIService) { s.Status = apiregistrationv1.APIServiceStatus{} },
			keepStatus: func(s, old *apiregistrationv1.APIService) { s.Status = old.Status },
		}.prepare,
		ValidateName: func(name string, _ bool) []string { return content.IsPathSegmentName(name) },
		Validate:     validateAPIService,
		Subresources: map[string]Subresource{"status": statusOnlySubresource(gvk, newBody, takeAPIServiceStatus)},
		Columns: []metav1.TableColumnDefinition{
			column("Service", "string", "The Service of the API server, or Local."),
			column("Available", "string", "Whether the API server answers."), ageColumn(),
		},
		Row: apiServiceRow,
	}
}

func validateAPIService(obj fsm.Value) field.ErrorList {
	spec := &obj.(*apiregistrationv1.APIService).Spec
	path := field.NewPath("spec")
	errs := invalid(path.Child("version"), spec.Version, validation.IsDNS1035Label(spec.Version))
	if name := spec.Version + "." + spec.Group; obj.GetName() != name {
		errs = append(errs, field.Invalid(field.NewPath("metadata", "name"), obj.GetName(),
			fmt.Sprintf("must be `spec.version+\".\"+spec.group`: %q", name)))
	}
	if spec.Group != "" {
		errs = append(errs, invalid(path.Child("group"), spec.Group, validation.IsDNS1123Subdomain(spec.Group))...)
	} else if spec.Version != "v1" {
		errs = append(errs, field.Required(path.Child("group"), "only v1 may have an empty group"))
	}
	priority := func(name string, value, limit int32) {
		if value <= 0 || value > limit {
			errs = append(errs, field.Invalid(path.Child(name), value, fmt.Sprintf("must be positive and less than %d", limit)))
		}
	}
	priority("groupPriorityMinimum", spec.GroupPriorityMinimum, 20000)
	priority("versionPriority", spec.VersionPriority, 1000)
	return append(errs, validateAPIServer(spec, path)...)
}

func validateAPIServer(spec *apiregistrationv1.APIServiceSpec, path *field.Path) (errs field.ErrorList) {
	insecure := path.Child("insecureSkipTLSVerify")
	if spec.Service == nil {
		if n := len(spec.CABundle); n > 0 {
			errs = append(errs, field.Invalid(path.Child("caBundle"), fmt.Sprintf("%d bytes", n), "local APIServices may not have a caBundle"))
		}
		if spec.InsecureSkipTLSVerify {
			errs = append(errs, field.Invalid(insecure, true, "local APIServices may not have insecureSkipTLSVerify"))
		}
		return errs
	}
	if spec.InsecureSkipTLSVerify && len(spec.CABundle) > 0 {
		errs = append(errs, field.Invalid(insecure, true, "may not be true if caBundle is present"))
	}
	if spec.Service.Namespace == "" {
		errs = append(errs, field.Required(path.Child("service", "namespace"), ""))
	}
	if spec.Service.Name == "" {
		errs = append(errs, field.Required(path.Child("service", "name"), ""))
	}
	port := valueOf(spec.Service.Port)
	return append(errs, invalid(path.Child("service", "port"), port, validation.IsValidPortNum(int(port)))...)
}

func takeAPIServiceStatus(s, body *apiregistrationv1.APIService) (errs field.ErrorList) {
	s.Status = body.Status
	for i, c := range s.Status.Conditions {
		errs = append(errs, oneOf(field.NewPath("status", "conditions").Index(i).Child("status"), c.Status,
			apiregistrationv1.ConditionTrue, apiregistrationv1.ConditionFalse, apiregistrationv1.ConditionUnknown)...)
	}
	return errs
}

func apiServiceRow(obj fsm.Value, now time.Time) []any {
	s := obj.(*apiregistrationv1.APIService)
	service := "Local"
	available := string(apiregistrationv1.ConditionUnknown)
	if ref := s.Spec.Service; ref != nil {
		service = ref.Namespace + "/" + ref.Name
	}
	for _, c := range s.Status.Conditions {
		if c.Type != apiregistrationv1.Available {
			continue
		}
		available = string(c.Status)
		if c.Status != apiregistrationv1.ConditionTrue && c.Reason != "" {
			available += " (" + c.Reason + ")"
		}
	}
	return []any{service, available, age(obj, now)}
}
