// Package diff lists the fields in which two versions of an object differ.
// holt plan, holt history and the console all show its result, which has the types of package holtapi.
package diff
