package gateway

import (
	"slices"
	"strings"

	v1 "sigs.k8s.io/gateway-api/apis/v1"
	"sigs.k8s.io/gateway-api/pkg/consts"
)

const (
	// ControllerName selects Holt in a GatewayClass.
	ControllerName = "holt.dev/gateway-controller"
	// ClassName is the name of the built-in GatewayClass.
	ClassName = "holt"
)

// features are tested by make conformance-gateway.
const features = `Gateway HTTPRoute GRPCRoute TLSRoute ReferenceGrant BackendTLSPolicy BackendTLSPolicySANValidation
	GatewayPort8080 GatewayStaticAddresses GatewayAddressEmpty GatewayInfrastructure GatewayHTTPListenerIsolation
	GatewayHTTPSListenerDetectMisdirectedRequests GatewayBackendClientCertificate
	GatewayFrontendClientCertificateValidation GatewayFrontendClientCertificateValidationInsecureFallback
	HTTPRouteDestinationPortMatching HTTPRouteParentRefPort HTTPRouteQueryParamMatching HTTPRouteMethodMatching
	HTTPRouteBackendRequestHeaderModification HTTPRouteResponseHeaderModification HTTPRouteHostRewrite HTTPRoutePathRewrite
	HTTPRoutePortRedirect HTTPRouteSchemeRedirect HTTPRoutePathRedirect
	HTTPRoute303RedirectStatusCode HTTPRoute307RedirectStatusCode HTTPRoute308RedirectStatusCode
	HTTPRouteRequestMirror HTTPRouteRequestMultipleMirrors HTTPRouteRequestPercentageMirror
	HTTPRouteRequestTimeout HTTPRouteBackendTimeout HTTPRouteBackendProtocolH2C HTTPRouteBackendProtocolWebSocket
	HTTPRouteNamedRouteRule HTTPRouteCORS GRPCRouteNamedRouteRule TLSRouteModeTerminate TLSRouteModeMixed`

// ClassOf returns a Gateway's class, or nil if the Gateway is not Holt's.
func (o Objects) ClassOf(g *v1.Gateway) *v1.GatewayClass {
	for _, class := range o.Classes {
		if class.Name == string(g.Spec.GatewayClassName) && class.Spec.ControllerName == ControllerName {
			return class
		}
	}
	return nil
}

func checkClass(class *v1.GatewayClass) *problem {
	if class.Spec.ParametersRef == nil {
		return nil
	}
	return problemf(v1.GatewayClassReasonInvalidParameters, "Holt does not support parameters: remove parametersRef from the GatewayClass %s.", class.Name)
}

// ClassStatus returns the status of one of Holt's GatewayClasses. bundle holds the annotations of the HTTPRoute CRD.
func ClassStatus(class *v1.GatewayClass, bundle map[string]string) v1.GatewayClassStatus {
	c := conditions{generation: class.Generation}
	c.addUnless(accepted, checkClass(class))
	var unsupportedVersion *problem
	minor := consts.BundleVersion[:strings.LastIndexByte(consts.BundleVersion, '.')+1]
	if version := bundle[consts.BundleVersionAnnotation]; !strings.HasPrefix(version, minor) {
		unsupportedVersion = problemf(v1.GatewayClassReasonUnsupportedVersion,
			"The Gateway API CRDs are at version %.40q. Holt supports the fields of %s.", version, consts.BundleVersion)
	}
	c.addUnless(string(v1.GatewayClassConditionStatusSupportedVersion), unsupportedVersion)
	names := strings.Fields(features)
	if bundle[consts.ChannelAnnotation] == "experimental" { // the standard channel lacks the field
		names = append(names, "HTTPRouteRetry")
	}
	slices.Sort(names)
	status := v1.GatewayClassStatus{Conditions: c.list}
	for _, name := range names {
		status.SupportedFeatures = append(status.SupportedFeatures, v1.SupportedFeature{Name: v1.FeatureName(name)})
	}
	return status
}
