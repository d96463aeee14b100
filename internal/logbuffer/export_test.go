package logbuffer

// WriteRoutine queues a routine line without formatting it.
func (w *Writer) WriteRoutine(line string) { w.add([]byte(line), true) }
