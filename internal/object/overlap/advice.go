package overlap

import "fmt"

// SharedLine is what declares a volume of a Compose project shared.
const SharedLine = "x-mainstay: {shared: true}"

// HealthcheckLine returns a healthcheck for a service that serves HTTP on a port.
func HealthcheckLine(port int32) string {
	return fmt.Sprintf("healthcheck: {test: [CMD, curl, -f, 'http://localhost:%d/']}", port)
}
