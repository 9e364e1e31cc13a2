// Package volumeevents records the Events of the volume controllers.
// It records each Event only once, so an idle cluster writes nothing.
package volumeevents
