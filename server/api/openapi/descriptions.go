package openapi

// descriptions document the main types of the packages that have no SwaggerDoc, by type name.
var descriptions = map[string]map[string]string{
	"CustomResourceDefinition": {
		"":         "CustomResourceDefinition adds a resource to the API. Its name must be <spec.names.plural>.<spec.group>.",
		"metadata": "Standard object's metadata.",
		"spec":     "The resource to serve.",
		"status":   "The accepted names, the conditions and the stored versions.",
	},
	"CustomResourceDefinitionSpec": {
		"group":                 "The API group. The resource is served under /apis/<group>/.",
		"names":                 "The names of the resource and of its kind.",
		"scope":                 "Cluster or Namespaced.",
		"versions":              "The versions with their schemas. Exactly one is the storage version.",
		"conversion":            "How objects are converted between versions: None or Webhook.",
		"preserveUnknownFields": "Deprecated: set x-kubernetes-preserve-unknown-fields in the schema instead.",
	},
	"APIService": {
		"":         "APIService delegates a group version to another API server. Its name must be <spec.version>.<spec.group>.",
		"metadata": "Standard object's metadata.",
		"spec":     "Where the server is, and how it is verified.",
		"status":   "Whether the server is available.",
	},
	"APIServiceSpec": {
		"service":               "The Service of the API server. Without it, the cluster serves the group version itself.",
		"group":                 "The API group.",
		"version":               "The API version, such as v1.",
		"caBundle":              "The PEM certificates that verify the server. If unset, the system's root certificates are used.",
		"insecureSkipTLSVerify": "Turns off the verification of the server's certificate. Prefer caBundle.",
		"groupPriorityMinimum":  "The lowest priority of the group in discovery. Clients prefer higher priorities.",
		"versionPriority":       "The priority of the version in its group. Clients prefer higher priorities.",
	},
}
