package config

import (
	"fmt"

	"github.com/keelson-db/keelson/internal/base/units"
	"github.com/keelson-db/keelson/internal/service/budget"
)

// memoryLimit binds a size that is 0 or enough to run a member.
func memoryLimit(field *int64) value {
	return measured(kindOther, field, func(text string) (int64, error) {
		n, err := units.Size(text)
		if err == nil && n != 0 && n < budget.MinLimit {
			err = fmt.Errorf("a member needs at least %dMiB; a number without a unit counts bytes", budget.MinLimit>>20)
		}
		return n, err
	})
}
