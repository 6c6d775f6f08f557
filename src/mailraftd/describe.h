/* describe.h - describes this node's config and machine for operators (admin/setup.h). */
#ifndef MAILRAFTD_DESCRIBE_H
#define MAILRAFTD_DESCRIBE_H

#include "admin/setup.h"
#include "mailraftd/config.h"

/* config: has passed sizing_fit(). */
struct setup describe_setup(const struct config *config);

#endif
