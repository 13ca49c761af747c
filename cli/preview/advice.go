package preview

import (
	"os"
	"path/filepath"
	"regexp"

	"github.com/mainstay-cluster/mainstay/cli/output"
	"github.com/mainstay-cluster/mainstay/internal/object"
)

// fileCommand matches the commands in advice whose argument is a file of the repository.
var fileCommand = regexp.MustCompile("`(mainstay secret (?:encrypt|edit)) ([^` ]+)`")

// adaptAdvice changes the commands in problems so that they work in the current directory.
// The paths of the problems are relative to root.
func adaptAdvice(problems []object.Problem, root string) {
	here, _ := os.Getwd() // without it, an absolute path stays absolute
	for i, p := range problems {
		problems[i].Message = fileCommand.ReplaceAllStringFunc(p.Message, func(command string) string {
			parts := fileCommand.FindStringSubmatch(command)
			file := filepath.Join(root, filepath.FromSlash(parts[2]))
			if _, err := os.Stat(file); err != nil { // a flag, or a placeholder such as FILE
				return command
			}
			if relative, err := filepath.Rel(here, file); err == nil {
				file = relative
			}
			return "`" + parts[1] + " " + output.ShellWord(file) + "`"
		})
	}
}
