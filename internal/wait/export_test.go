package wait

// SleepWithClock is Sleep with an injected clock.
var SleepWithClock = sleep
