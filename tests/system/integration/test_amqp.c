/* Link, publisher, copier, consumer and topology against one live RabbitMQ, each in a file of its own. */
#include "amqp_rig.h"

Suite *suite(void)
{
    Suite *s = suite_create("amqp");
    suite_add_tcase(s, link_case());
    suite_add_tcase(s, publisher_case());
    suite_add_tcase(s, copier_case());
    suite_add_tcase(s, consumer_case());
    suite_add_tcase(s, topology_case());
    return s;
}
