#include "net/outflow.h"

#include <linux/sockios.h>
#include <linux/tcp.h> /* the struct tcp_info of glibc lacks the counts of bytes */
#include <netinet/in.h>
#include <sys/ioctl.h>
#include <sys/socket.h>

struct outflow outflow_measure(int fd)
{
    struct tcp_info info = {.tcpi_state = 0};
    socklen_t size = sizeof info;
    int unacked;
    if (getsockopt(fd, IPPROTO_TCP, TCP_INFO, &info, &size) != 0 || ioctl(fd, SIOCOUTQ, &unacked) != 0 ||
        size < offsetof(struct tcp_info, tcpi_bytes_retrans) + sizeof info.tcpi_bytes_retrans)
        return (struct outflow){.acked_bytes = 0};
    return (struct outflow){info.tcpi_bytes_acked, info.tcpi_bytes_retrans, (size_t)unacked, info.tcpi_snd_mss,
                            info.tcpi_rtt};
}
