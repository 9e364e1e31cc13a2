// Package statusapi has the report of holt status, which the console shows too.
// The package server/diagnosis/overview builds it. Its severities are those of package whyapi, so both commands agree.
package statusapi
