package main

import (
	"bufio"
	"fmt"
	"os"
)

// verifyLines reads one token per line from stdin and prints "yes" or the quoted error for each.
func verifyLines[Claims any](verify func(token string) (Claims, error)) {
	lines := bufio.NewScanner(os.Stdin)
	for lines.Scan() {
		if _, err := verify(lines.Text()); err != nil {
			fmt.Printf("%q\n", err)
		} else {
			fmt.Println("yes")
		}
	}
}
