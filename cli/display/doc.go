// Package display turns the answers of holt why, holt plan and holt history into text for people.
// holt deploy prints its plans and diagnoses with the same functions.
package display
