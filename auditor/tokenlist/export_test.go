package tokenlist

// SetMaxHeld changes maxHeld until restore is called.
func SetMaxHeld(n int) (restore func()) {
	previous := maxHeld
	maxHeld = n
	return func() { maxHeld = previous }
}
