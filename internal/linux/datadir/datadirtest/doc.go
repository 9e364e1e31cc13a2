// Package datadirtest gives tests a small disk that they can fill.
//
// It needs root. Each disk belongs to one test, and is unmounted when that test ends.
package datadirtest
