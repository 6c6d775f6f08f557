/* describe.h - describes this node's config and machine for operators (admin/setup.h). */
#ifndef MAILRAFTD_DESCRIBE_H
#define MAILRAFTD_DESCRIBE_H

#include "admin/setup.h"
#include "mailraftd/config.h"

/* config: is complete, so config_fit_memory() changes nothing in it. */
struct setup describe_setup(struct config *config);

#endif
