// Command compare sends the same objects to Holt's server and to kube-apiserver, and reports where the answers differ.
//
//	make compare                                     all kinds
//	make compare COMPARE='-kinds Pod -seed 2'        one kind, with other values
//	make compare COMPARE='-kinds OpenAPI'            only the OpenAPI documents
//	make compare COMPARE=-again                      only the cases that differed in the last run
//
// The folder examples has valid objects of every kind that clients can write. A case changes one field of an example.
// The fields come from the Go types, so a case also reaches a field that the example leaves out. Each field gets a few
// plain values, all constants of its type, and some odd values that the seed picks. A case is a dry run: a create, a
// patch of the stored example, or a patch of a subresource.
//
// The command compares the status code, the paths of the errors, the warnings, and the returned object. It compares paths
// without their indexes and keys, which Kubernetes often omits. It does not compare the texts of errors, managedFields, or
// values that a server picks freely, such as UIDs and cluster IPs.
//
// It also compares the OpenAPI documents, except for their descriptions. Each definition, field and operation is a case.
//
// The report groups the differences by cause, with one case for each. intended.yaml lists the differences that Holt means to
// have, and -strict reports these too. Any other difference fails the command. If both servers refuse a case and name a
// common path, the other paths are "further errors".
//
// The answers of kube-apiserver are cached in bin/compare, for as long as its binary and cluster.yaml stay the same.
package main
