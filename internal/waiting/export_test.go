package waiting

// SleepWithClock is Sleep with an injected clock.
var SleepWithClock = sleep
