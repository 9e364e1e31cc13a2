// Package sleeping finds the apps that may sleep, their Services, and the marks of those Services.
// All functions are pure. See server/controllers/sleepwake/DESIGN.md.
package sleeping
